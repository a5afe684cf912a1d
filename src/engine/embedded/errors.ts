import { type CodeOf, defineErrors } from '../../base/index.ts';

/** Container errors of the embedded engine. Messages that Docker also has keep its wording. */
export const embeddedError = defineErrors({
  'container-unknown': { kind: 'notFound', message: ({ name }: { name: string }) => `No such container: ${name}` },
  'container-ambiguous': {
    kind: 'notFound',
    message: ({ name }: { name: string }) => `Multiple IDs found with provided prefix: ${name}`,
  },
  'container-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `Invalid container name (${name}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed`,
  },
  'container-paused-already': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `Container ${name} is already paused`,
  },
  'container-not-paused': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `Container ${name} is not paused`,
  },
  'container-name-same': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `the container is called ${name} already`,
  },
  'container-no-command': { kind: 'invalid', message: () => 'no command specified' },
  'container-field-not-built': {
    kind: 'notImplemented',
    message: ({ field }: { field: string }) =>
      `${field} is not implemented yet on the embedded engine: leave it out, or run Ruche with a Docker Engine`,
  },
  'container-working-directory-invalid': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `the working directory '${path}' is invalid, it needs to be an absolute path`,
  },
  'container-environment-invalid': {
    kind: 'invalid',
    message: ({ entry }: { entry: string }) => `invalid environment variable: ${entry}`,
  },
  'container-capability-unknown': {
    kind: 'invalid',
    message: ({ side, name }: { side: string; name: string }) => `invalid ${side}: unknown capability: "${name}"`,
  },
  'container-capability-not-permitted': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `invalid CapAdd: capability not supported by your kernel or not available in the current environment: "${name}"`,
  },
  'container-security-option-invalid': {
    kind: 'invalid',
    message: ({ option }: { option: string }) => `invalid --security-opt: "${option}"`,
  },
  'container-seccomp-invalid': {
    kind: 'invalid',
    message: ({ where, why }: { where: string; why: string }) => `decoding seccomp profile of ${where} failed: ${why}`,
  },
  'container-ulimit-invalid': {
    kind: 'invalid',
    message: ({ name, why }: { name: string; why: string }) => `invalid ulimit ${name}: ${why}`,
  },
  'container-user-unknown': { kind: 'invalid', message: ({ why }: { why: string }) => why },
  'container-host-gateway': {
    kind: 'notImplemented',
    message: ({ entry }: { entry: string }) =>
      `--add-host ${entry} is not implemented yet on the embedded engine: its containers have no way to the host until there are networks. Give an address, or run Ruche with a Docker Engine`,
  },
  'container-host-entry-invalid': {
    kind: 'invalid',
    message: ({ entry }: { entry: string }) => `bad format for add-host: "${entry}"`,
  },
  'container-mount-invalid': {
    kind: 'invalid',
    message: ({ type, why }: { type: string; why: string }) => `invalid mount config for type "${type}": ${why}`,
  },
  'container-mount-duplicate': {
    kind: 'invalid',
    message: ({ target }: { target: string }) => `Duplicate mount point: ${target}`,
  },
  'container-bind-invalid': {
    kind: 'invalid',
    message: ({ bind }: { bind: string }) => `invalid volume specification: '${bind}'`,
  },
  'container-resources-invalid': { kind: 'invalid', message: ({ why }: { why: string }) => why },
  'container-sysctl-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `sysctl "${name}" is not in a separate kernel namespace of the container`,
  },
  'container-signal-invalid': {
    kind: 'invalid',
    message: ({ signal }: { signal: string }) => `invalid signal: ${signal}`,
  },
  'container-log-option-invalid': {
    kind: 'invalid',
    message: ({ name, value }: { name: string; value: string }) => `invalid value for "${name}": "${value}"`,
  },
  'container-auto-remove-restarts': {
    kind: 'invalid',
    message: () => "can't create 'AutoRemove' container with restart policy",
  },
  'container-logs-unreadable': {
    kind: 'notImplemented',
    message: () => 'configured logging driver does not support reading',
  },
  'container-not-running': { kind: 'conflict', message: ({ id }: { id: string }) => `Container ${id} is not running` },
  'container-being-removed': {
    kind: 'conflict',
    message: ({ id }: { id: string }) => `removal of container ${id} is already in progress`,
  },
  'container-command-not-runnable': {
    kind: 'invalid',
    message: ({ why }: { why: string }) => `failed to create shim task: OCI runtime create failed: ${why}: unknown`,
  },
  'container-start-failed': {
    kind: 'internal',
    message: ({ why }: { why: string }) => `failed to create shim task: OCI runtime create failed: ${why}: unknown`,
  },
  'container-network-gone': {
    kind: 'conflict',
    message: ({ name, path }: { name: string; path: string }) =>
      `container ${name} can't be started: its network namespace ${path} is gone with the task that it belonged to`,
  },
  'container-top-failed': { kind: 'internal', message: ({ why }: { why: string }) => why },
  'container-filter-invalid': {
    kind: 'invalid',
    message: ({ name, value }: { name: string; value: string }) => `invalid filter '${name}=${value}'`,
  },
  'exec-unknown': { kind: 'notFound', message: ({ id }: { id: string }) => `No such exec instance: ${id}` },
  'exec-no-command': { kind: 'invalid', message: () => 'No exec command specified' },
  'exec-started-already': {
    kind: 'conflict',
    message: ({ id }: { id: string }) => `Error: Exec command ${id} has already run`,
  },
  'exec-failed': {
    kind: 'invalid',
    message: ({ why }: { why: string }) => `OCI runtime exec failed: exec failed: ${why}: unknown`,
  },
  'exec-input-closed': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the process does not read its input any more',
  },
  'engine-tool-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ tool, why }: { tool: string; why: string }) => `${tool} failed: ${why}`,
  },
  'engine-files-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ path, why, systemCode }: { path: string; why: string; systemCode?: string | undefined }) =>
      systemCode === 'ENOSPC' ? `no space left on device: free some on the disk that holds ${path}` : `${why}`,
  },
  'engine-tool-missing': {
    kind: 'unavailable',
    message: ({ tool, package: name }: { tool: string; package: string }) =>
      `${tool} is missing: install it, for example with "apt-get install ${name}"`,
  },
  'engine-needs-root': {
    kind: 'unavailable',
    message: () => 'the embedded engine needs root: start the daemon with sudo',
  },
  'engine-architecture-unsupported': {
    kind: 'unavailable',
    message: ({ architecture }: { architecture: string }) =>
      `the embedded engine does not run on ${architecture}: use a Docker Engine`,
  },
  'engine-record-damaged': {
    kind: 'internal',
    message: ({ path, why }: { path: string; why: string }) => `${path} can't be read: ${why}`,
  },
  'engine-record-version': {
    kind: 'unavailable',
    message: ({ path, version }: { path: string; version: string }) =>
      `${path} has format ${version}, which this version can't read: use the version that wrote it`,
  },
  'engine-events-lost': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the reader of events was too slow and has lost some: list the containers again',
  },
  'image-archive-invalid': { kind: 'invalid', message: ({ why }: { why: string }) => `invalid archive: ${why}` },
  'container-path-empty': { kind: 'invalid', message: () => 'bad parameter: path cannot be empty' },
  'container-path-missing': {
    kind: 'notFound',
    message: ({ path, name }: { path: string; name: string }) => `Could not find the file ${path} in container ${name}`,
  },
  'container-path-no-directory': {
    kind: 'invalid',
    message: ({ path }: { path: string }) => `${path} is not a directory`,
  },
  'container-path-loops': {
    kind: 'invalid',
    message: ({ path }: { path: string }) => `too many symbolic links on the way to ${path}`,
  },
  'container-path-no-text': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `the name ${JSON.stringify(path)} is no UTF-8 text: copy the directory that it is in`,
  },
  'container-path-mounted': {
    kind: 'conflict',
    message: ({ path }: { path: string }) =>
      `${path} is mounted into the container and can't be replaced: device or resource busy`,
  },
  'container-path-read-only': {
    kind: 'invalid',
    message: ({ what }: { what: string }) => `${what} is marked read-only`,
  },
  'container-archive-outside': {
    kind: 'invalid',
    message: ({ name, directory }: { name: string; directory: string }) =>
      `the archive's entry ${JSON.stringify(name)} is outside of "${directory}"`,
  },
  'container-archive-other-kind': {
    kind: 'invalid',
    message: ({ name, isDirectory }: { name: string; isDirectory: boolean }) =>
      isDirectory
        ? `cannot overwrite directory "${name}" with non-directory`
        : `cannot overwrite non-directory "${name}" with directory`,
  },
  'container-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'no space left on device: free some on the disk that holds the files of the container',
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    embedded: CodeOf<typeof embeddedError>;
  }
}
