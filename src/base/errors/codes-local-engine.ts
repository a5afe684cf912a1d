import type { ErrorTable } from './kinds.ts';

/** Errors of the container and image endpoints on the daemon's own engine. A code is stable API: add, never rename. */
export const localEngineErrors = {
  'api-no-such-container': { kind: 'notFound', text: ({ id }) => `No such container: ${id}` },
  'api-no-such-exec': { kind: 'notFound', text: ({ id }) => `No such exec instance: ${id}` },
  'api-body-not-object': {
    kind: 'invalid',
    text: () => 'the body must be one JSON object with the fields of the Engine API',
  },
  'disk-usage-type': { kind: 'invalid', text: ({ type }) => `unknown object type: ${type}` },
  'engine-not-built': {
    kind: 'notImplemented',
    text: ({ what }) => `${what} is not implemented yet on the embedded engine: run Ruche with a Docker Engine for it`,
  },
  'container-runs': {
    kind: 'conflict',
    text: ({ name }) =>
      `cannot remove container "${name}": container is running: stop the container before removing or force remove`,
  },
  'container-task-over': {
    kind: 'conflict',
    text: ({ name, service }) =>
      `container ${name} belongs to a task of service ${service} that has ended and can't be started again: the service starts a new one by its restart policy; to start all of its tasks anew: docker service update --force ${service}`,
  },
  'container-path-empty': { kind: 'invalid', text: () => 'bad parameter: path cannot be empty' },
  'container-path-missing': {
    kind: 'notFound',
    text: ({ path, name }) => `Could not find the file ${path} in container ${name}`,
  },
  'container-path-no-directory': { kind: 'invalid', text: ({ path }) => `${path} is not a directory` },
  'container-path-loops': { kind: 'invalid', text: ({ path }) => `too many symbolic links on the way to ${path}` },
  'container-path-no-text': {
    kind: 'invalid',
    text: ({ path }) => `the name ${JSON.stringify(path)} is no UTF-8 text: copy the directory that it is in`,
  },
  'container-path-mounted': {
    kind: 'conflict',
    text: ({ path }) => `${path} is mounted into the container and can't be replaced: device or resource busy`,
  },
  'container-path-read-only': { kind: 'invalid', text: ({ what }) => `${what} is marked read-only` },
  'container-archive-outside': {
    kind: 'invalid',
    text: ({ name, directory }) => `the archive's entry ${JSON.stringify(name)} is outside of "${directory}"`,
  },
  'container-archive-other-kind': {
    kind: 'invalid',
    text: ({ name, isDirectory }) =>
      isDirectory
        ? `cannot overwrite directory "${name}" with non-directory`
        : `cannot overwrite non-directory "${name}" with directory`,
  },
  'container-disk-full': {
    kind: 'unavailable',
    text: () => 'no space left on device: free some on the disk that holds the files of the container',
  },
  'container-without-image': { kind: 'invalid', text: () => 'no image specified: name one in the field Image' },
  'exec-without-command': { kind: 'invalid', text: () => 'No exec command specified' },
  'api-invalid-number': {
    kind: 'invalid',
    text: ({ name, value }) => `the query value ${name} must be a number, not "${value}"`,
  },
  'invalid-wait-condition': {
    kind: 'invalid',
    text: ({ condition }) => `invalid condition: "${condition}": use not-running, next-exit or removed`,
  },
} as const satisfies ErrorTable;
