"""Makes the order of sets the same in every run. An object's default hash is its address, which varies."""

import itertools
import sys
import weakref

_numbers = {}
_next = itertools.count(1)


def serial_number(instance):
    """A hash that counts objects in the order of their first use."""
    address = id(instance)
    if (known := _numbers.get(address)) is None:
        try:
            anchor = weakref.ref(instance, lambda _, forget=_numbers.pop: forget(address))
        except TypeError:
            anchor = instance  # It stays alive, so that no other object gets its address.
        known = _numbers[address] = next(_next), anchor
    return known[0]


def release():
    """Stop keeping instances alive. An object at a freed address then inherits a number, so runs can vary."""
    for address, (number, anchor) in list(_numbers.items()):
        if not isinstance(anchor, weakref.ref):
            _numbers[address] = number, None


def number_instances(packages):
    """Give that hash to all classes of these packages' imported modules that have the default one."""
    for name, module in list(sys.modules.items()):
        if not name.startswith(packages):
            continue
        for value in list(vars(module).values()):
            is_own_class = isinstance(value, type) and value.__module__ == name
            if is_own_class and value.__hash__ is object.__hash__:
                value.__hash__ = serial_number


def restart():
    """Count from the beginning, whatever was hashed before."""
    global _next
    _next = itertools.count(1)
