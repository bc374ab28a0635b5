"""Hooks: user-defined Spark transformations and rules, applied to messages before routing.

`configuration` reads the file, `messages` defines a hook's input, `guarding` validates its plan, `attempts` and
`rewriting` confine a failure to its message, `transformations` and `rules` are the two kinds, and `hooks` combines
them. `certificates` lets those of Sparkplug pass, and `handback` returns to the coordinators what only they can finish.
No Python runs per message, and a cluster that has never had hooks has none of this in its plan.
"""
