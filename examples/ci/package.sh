#!/bin/sh
# Stands in for your build: `package.sh VERSION` makes shop.tar.gz.
# Without times and owners the same sources give the same sum, so a repeated job changes nothing.
set -eu
echo "$1" >VERSION
tar --mtime=@0 --owner=0 --group=0 --numeric-owner -czf shop.tar.gz shop.py VERSION
