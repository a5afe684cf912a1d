#!/bin/sh
# Prints the sum of the file sizes in each tree. As in Docker, hard-linked files count once and directories do not count.
# Neither does the link /etc/mtab, which the engine adds to every container.
for tree; do
  find "$tree" -xdev ! -type d ! -lname /proc/mounts -printf '%n %i %s\n' 2>/dev/null |
    awk '$1 == 1 || !seen[$2]++ { sum += $3 } END { printf "%.0f\n", sum }'
done
