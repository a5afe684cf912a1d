#!/bin/sh
# Runs in a jail, and copies a directory to /volume if that is empty. The directory's name comes from the image, so it arrives on standard
# input and is never an argument of a program.
set -e
first=$(find /volume -mindepth 1 -print -quit)
[ -z "$first" ] || exit 0
cd -P "$(cat)"
exec cp -a . /volume
