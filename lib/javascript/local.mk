# The library for workers in JavaScript. The directory is a package that npm, Bun and Deno can install.
javascriptpackagedir = $(pkgdatadir)/javascript/brood
dist_javascriptpackage_DATA = lib/javascript/brood/package.json lib/javascript/brood/index.js \
	lib/javascript/brood/index.d.ts
