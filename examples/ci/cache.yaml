# The workflows add this file to keep the build cache. List each service that has the key "build".
# Give each build its own directory. Services with the same build must have the same entries, so that they still share it.
services:
  web:
    build:
      cache_from: ['type=local,src=${BUILD_CACHE:?}/web']
      cache_to: ['type=local,dest=${BUILD_CACHE:?}/web,mode=max']
