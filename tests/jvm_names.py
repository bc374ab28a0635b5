"""Makes py4j look up each Java package, class and static method once.

It asks the JVM again on every use, which is half of the calls that build a plan. Each searches hundreds of jars.
"""

from py4j.java_gateway import JavaClass, JavaMember, JavaPackage, JVMView


def _cached(look_up):
    def cached(self, name):
        found = look_up(self, name)
        # A static field can change. So can a missing class, which py4j takes for a package.
        if isinstance(found, JavaClass | JavaMember) or (isinstance(found, JavaPackage) and name.islower()):
            vars(self)[name] = found
        return found

    return cached


def cache_lookups():
    """Call it once in a process."""
    for namespace in (JVMView, JavaPackage, JavaClass):
        namespace.__getattr__ = _cached(namespace.__getattr__)
