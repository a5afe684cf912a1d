#!/bin/sh
# Prepares a privileged container to run other containers, and then runs its arguments.
set -eu

# With cgroup v2, only a cgroup without processes can enable controllers for its children.
cgroups=/sys/fs/cgroup
if [ -f $cgroups/cgroup.controllers ]; then
  mkdir -p $cgroups/init
  for pid in $(cat $cgroups/cgroup.procs); do
    if [ -d "/proc/$pid" ]; then echo "$pid" >$cgroups/init/cgroup.procs; fi
  done
  for controller in $(cat $cgroups/cgroup.controllers); do
    echo "+$controller" >$cgroups/cgroup.subtree_control
  done
fi

# The checkout belongs to a user of the host.
git config --system safe.directory '*'
exec "$@"
