import { type CodeOf, defineErrors } from '../base/index.ts';

/** Errors of the engine interface and the Docker Engine client. The `engine-said-*` codes carry a message from the Docker Engine. */
export const engineError = defineErrors({
  /** What a test or the simulator lets the simulated engine say. */
  'simulated-refusal': { kind: 'internal', message: ({ text }: { text: string }) => text },
  'simulated-outage': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'Cannot connect to the container engine. Is it running?',
  },
  'container-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `Conflict. The container name "/${name}" is already in use. You have to remove (or rename) that container to be able to reuse that name.`,
  },
  'container-paused': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `Container ${name} is paused: unpause it first (docker unpause ${name})`,
  },
  'engine-closed': { kind: 'unavailable', retryable: true, message: () => 'the engine has been closed' },
  'engine-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `the Docker Engine's address ${JSON.stringify(address)} can't be used: say unix:///path/docker.sock or tcp://host:port`,
  },
  'engine-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, why }: { address: string; why: string }) =>
      `Cannot connect to the Docker Engine at ${address}: ${why}. Is the docker daemon running?`,
  },
  'engine-connection-lost': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, why }: { address: string; why: string }) =>
      `the connection to the Docker Engine at ${address} was lost: ${why}`,
  },
  'engine-answer-malformed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, what, why }: { address: string; what: string; why: string }) =>
      `the Docker Engine at ${address} gave an answer to ${what} that can't be read: ${why}`,
  },
  'engine-too-old': {
    kind: 'notImplemented',
    message: ({ address, version, minimum }: { address: string; version: string; minimum: string }) =>
      `the Docker Engine at ${address} speaks API ${version}, at least ${minimum} is needed: upgrade it to Docker 19.03 or newer, or use the embedded engine`,
  },
  'engine-too-new': {
    kind: 'notImplemented',
    message: ({ address, minimum, maximum }: { address: string; minimum: string; maximum: string }) =>
      `the Docker Engine at ${address} speaks API ${minimum} or newer, this version of Ruche up to ${maximum}: upgrade Ruche, or use the embedded engine`,
  },
  'engine-in-swarm-mode': {
    kind: 'conflict',
    message: ({ address }: { address: string }) =>
      `the Docker Engine at ${address} is in swarm mode itself: run "docker swarm leave" there (with --force on its last manager), or use the embedded engine`,
  },
  'engine-field-too-old': {
    kind: 'notImplemented',
    message: ({ field, needs, has }: { field: string; needs: string; has: string }) =>
      `${field} needs Docker Engine API ${needs}, the engine of this node speaks ${has}: leave it out or upgrade the engine`,
  },
  'engine-network-namespace': {
    kind: 'notImplemented',
    message: () => 'a Docker Engine makes the network namespaces of its containers itself and takes none by path',
  },
  'network-driver-starting': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the networks of the swarm are not ready on this node yet: start the container again in a moment',
  },
  'engine-network-foreign': {
    kind: 'invalid',
    message: () => 'networks of this driver are made by the swarm alone: use docker network create --driver overlay',
  },
  'endpoint-mac-address': {
    kind: 'invalid',
    message: ({ own }: { own: string }) =>
      `a container on an overlay network has the MAC address that belongs to its address, here ${own}: leave out --mac-address`,
  },
  'endpoint-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: ({ id }: { id: string }) => `nothing is known of endpoint ${id}: start the container again`,
  },
  'engine-said-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'engine-said-unauthorized': { kind: 'unauthorized', message: ({ text }: { text: string }) => text },
  'engine-said-forbidden': { kind: 'forbidden', message: ({ text }: { text: string }) => text },
  'engine-said-not-found': { kind: 'notFound', message: ({ text }: { text: string }) => text },
  'engine-said-conflict': { kind: 'conflict', message: ({ text }: { text: string }) => text },
  'engine-said-failed': { kind: 'internal', message: ({ text }: { text: string }) => text },
  'engine-said-not-implemented': { kind: 'notImplemented', message: ({ text }: { text: string }) => text },
  'engine-said-unavailable': { kind: 'unavailable', retryable: true, message: ({ text }: { text: string }) => text },
  'image-unknown': { kind: 'notFound', message: ({ name }: { name: string }) => `No such image: ${name}` },
  'api-no-such-container': { kind: 'notFound', message: ({ id }: { id: string }) => `No such container: ${id}` },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    engine: CodeOf<typeof engineError>;
  }
}
