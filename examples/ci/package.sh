#!/bin/sh
# A placeholder for your build: `package.sh VERSION` creates shop.tar.gz.
# Without timestamps and owners, the same sources give the same checksum, so a repeated job changes nothing.
set -eu
echo "$1" >VERSION
tar --mtime=@0 --owner=0 --group=0 --numeric-owner -czf shop.tar.gz shop.py VERSION
