import { type CodeOf, defineErrors } from '../base/index.ts';
import { COMMAND, commandOf } from '../model/index.ts';

/** Errors of the engine interface and the Docker client. `engine-returned-*` codes carry a message from Docker. */
export const engineError = defineErrors({
  'container-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `Conflict. The container name "/${name}" is already in use. You have to remove (or rename) that container to be able to reuse that name.`,
  },
  'container-paused': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `Container ${name} is paused: unpause it first (${commandOf({ Kind: 'unpause-container', Container: name })})`,
  },
  'mount-target-unsafe': {
    kind: 'invalid',
    message: ({ target, reason }: { target: string; reason: string }) =>
      `cannot mount at ${target}: ${reason}; choose another target, or correct the image or the volume`,
  },
  'subpath-unusable': {
    kind: 'invalid',
    message: () =>
      'the subpath of a mount does not exist in its volume, or a symbolic link leads out of the volume; create it there first',
  },
  'mount-target-redirected': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `cannot mount below ${path}: a layer redirects that directory with the attribute trusted.overlay.redirect; rebuild the image, or create the container again`,
  },
  'engine-too-many-links': {
    kind: 'invalid',
    message: () =>
      "the image has too many symbolic links to check the container's mounts; upgrade the Docker Engine's runc to 1.3.3 or newer",
  },
  'engine-closed': { kind: 'unavailable', retryable: true, message: () => 'the engine has been closed' },
  'engine-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `invalid Docker Engine address ${JSON.stringify(address)}; use unix:///path/docker.sock or tcp://host:port`,
  },
  'engine-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, reason }: { address: string; reason: string }) =>
      `Cannot connect to the Docker Engine at ${address}: ${reason}. Is the docker daemon running?`,
  },
  'engine-connection-lost': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, reason }: { address: string; reason: string }) =>
      `the connection to the Docker Engine at ${address} was lost: ${reason}`,
  },
  'engine-response-malformed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, what, reason }: { address: string; what: string; reason: string }) =>
      `the Docker Engine at ${address} sent a malformed response to ${what}: ${reason}`,
  },
  'engine-too-old': {
    kind: 'notImplemented',
    message: ({ address, version, minimum }: { address: string; version: string; minimum: string }) =>
      `the Docker Engine at ${address} supports API ${version}, but at least ${minimum} is required; upgrade it to Docker 19.03 or newer, or use the embedded engine`,
  },
  'engine-too-new': {
    kind: 'notImplemented',
    message: ({ address, minimum, maximum }: { address: string; minimum: string; maximum: string }) =>
      `the Docker Engine at ${address} requires API ${minimum} or newer, but this version of Ruche supports up to ${maximum}; upgrade Ruche, or use the embedded engine`,
  },
  'engine-in-swarm-mode': {
    kind: 'conflict',
    message: ({ address }: { address: string }) =>
      `the Docker Engine at ${address} is already in swarm mode; run "${COMMAND.dockerSwarmLeave}" on it (with --force on the last manager), or use the embedded engine; leaving deletes its services and secrets, so run "${COMMAND.migrateExport}" first`,
  },
  'engine-field-too-old': {
    kind: 'notImplemented',
    message: ({ field, required, supported }: { field: string; required: string; supported: string }) =>
      `${field} requires Docker Engine API ${required}, but the engine on this node supports ${supported}; remove the field or upgrade the engine`,
  },
  'engine-limit-unsupported': {
    kind: 'notImplemented',
    message: ({ warning }: { warning: string }) =>
      `the Docker Engine on this node cannot apply a resource limit; remove the limit or enable its cgroup controller: ${warning}`,
  },
  'engine-selinux-disabled': {
    kind: 'notImplemented',
    message: () =>
      'SELinux labels cannot be applied on this node; remove them, or use a Docker Engine that runs with --selinux-enabled',
  },
  'engine-network-namespace': {
    kind: 'notImplemented',
    message: () => 'the Docker Engine creates its own network namespaces and cannot join one by path',
  },
  'network-driver-starting': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'swarm networks are not ready on this node yet; try starting the container again in a moment',
  },
  'engine-network-foreign': {
    kind: 'invalid',
    message: () =>
      `only the swarm can create networks with this driver; use ${COMMAND.dockerNetworkCreate} --driver overlay`,
  },
  'endpoint-mac-address': {
    kind: 'invalid',
    message: ({ expected }: { expected: string }) =>
      `the MAC address of a container on an overlay network is derived from its IP address and must be ${expected}; remove --mac-address`,
  },
  'endpoint-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: ({ id }: { id: string }) => `endpoint ${id} not found; start the container again`,
  },
  'engine-returned-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'engine-returned-unauthorized': { kind: 'unauthorized', message: ({ text }: { text: string }) => text },
  'engine-returned-forbidden': { kind: 'forbidden', message: ({ text }: { text: string }) => text },
  'engine-returned-not-found': { kind: 'notFound', message: ({ text }: { text: string }) => text },
  'engine-returned-conflict': { kind: 'conflict', message: ({ text }: { text: string }) => text },
  'engine-returned-failed': { kind: 'internal', message: ({ text }: { text: string }) => text },
  'engine-returned-not-implemented': { kind: 'notImplemented', message: ({ text }: { text: string }) => text },
  'engine-returned-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ text }: { text: string }) => text,
  },
  'api-no-such-container': { kind: 'notFound', message: ({ id }: { id: string }) => `No such container: ${id}` },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    engine: CodeOf<typeof engineError>;
  }
}

/** Returns the code of a Node.js error, such as `ENOENT`. */
export function systemErrorCode(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}
