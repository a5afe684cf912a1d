#!/bin/sh
# Deploys the newest commit of $BRANCH as $STACK. It tries each commit once, so that it neither repeats a failed release
# nor undoes a manual rollback. With the argument "again", it also deploys a commit that it has tried.
set -eu

git init --quiet --initial-branch "$BRANCH" /state/checkout
cd /state/checkout
# Git LFS and submodules with relative addresses need the remote.
git config remote.origin.url "$(cat /run/secrets/repository)"
git fetch --quiet --no-recurse-submodules origin "refs/heads/$BRANCH"
commit=$(git rev-parse FETCH_HEAD)
if [ "${1-}" = again ]; then rm -f /state/result; fi

case $(cat /state/result 2>/dev/null) in
  "$commit deployed")
    echo "There is no commit after $commit."
    exit 0
    ;;
  "$commit attempted")
    echo "The deployment of $commit did not succeed. Push a fix, or run this script with the argument \"again\"." >&2
    exit 1
    ;;
esac

git reset --quiet --hard "$commit"
git submodule --quiet sync --recursive
git submodule --quiet update --init --recursive --force
# A reset keeps the files of a removed submodule.
git clean --quiet -ffdx
RUCHE_TOKEN=$(cat /run/secrets/token)
export RUCHE_TOKEN
# An expired token or an unavailable cluster does not use up the attempt.
ruche whoami

echo "$commit attempted" >/state/result
ruche deploy -p "$STACK"
echo "$commit deployed" >/state/result
