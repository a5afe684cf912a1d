# The workflows add this file to keep the build cache. Give each build its own directory.
# If several services have the same build, list only one of them.
services:
  web:
    build:
      cache_from: ['type=local,src=${BUILD_CACHE:?}/web']
      cache_to: ['type=local,dest=${BUILD_CACHE:?}/web,mode=max']
