"""The blocking client, and what the rest of the package shares with it.

These modules are joined into the single file stint.py. So they have one namespace, in which a private name starts with an
underscore, and they import nothing else of the package.
"""
