# The library for workers in Python. The directory is also a project that pip can install.
pythonprojectdir = $(pkgdatadir)/python
dist_pythonproject_DATA = lib/python/pyproject.toml
pythonpackagedir = $(pythonprojectdir)/brood
dist_pythonpackage_DATA = lib/python/brood/__init__.py lib/python/brood/py.typed
