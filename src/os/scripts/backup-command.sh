#!/bin/sh
# Runs a service's backup or restore command in its container, so that it fails if any part of it does.
# Usage: dump COMMAND MARKER, or load COMMAND. See src/volumes/host/dump.ts.
shell='/bin/sh -e'
case $2 in *[!\|]\|[!\|]*)
  # The dash of Debian 12 has no pipefail.
  if /bin/sh -o pipefail -c : 2>/dev/null; then shell='/bin/sh -e -o pipefail'
  elif bash -c : 2>/dev/null; then shell='bash -e -o pipefail'
  else shell=''
  fi
esac

require_shell() {
  [ -n "$shell" ] && return
  echo 'the image has no shell that detects a failure in a pipeline, so use a temporary file' >&2
  exit 1
}

if [ "$1" = dump ]; then
  echo "group $$" >&2
  require_shell
  $shell -c "$2" && printf %s "$3"
  exit
fi

# A Docker Engine resets the connection if input is left, which can discard an error message that is still on its way.
trap '[ $? = 0 ] || sleep 1 2>/dev/null' EXIT
require_shell
$shell -c "$2" >/dev/null || exit
# This also waits for the end of the input.
if read -r rest || [ -n "$rest" ]; then
  echo 'it has not read the whole dump from its standard input' >&2
  exit 1
fi
