import { type CodeOf, defineErrors, formatMs } from '../base/index.ts';
import { advise } from '../model/index.ts';

type Conflict = { store: string; directory: string };

const describeConflict = (other: string, { store, directory }: Conflict) =>
  `${other} is a ${store} server with the same files in ${directory}, and two servers would corrupt them`;

const waitingFor = <Message>(message: Message) => ({ kind: 'unavailable', retryable: true, message }) as const;

export const agentError = defineErrors({
  'mount-target-relative': {
    kind: 'invalid',
    message: ({ target }: { target: string }) => `invalid mount target, must be an absolute path: ${target}`,
  },
  'mount-bind-relative': {
    kind: 'invalid',
    message: ({ source }: { source: string }) => `invalid bind mount source, must be an absolute path: ${source}`,
  },
  /** The wording was recorded from Docker Swarm 20.10. */
  'mount-bind-missing': {
    kind: 'invalid',
    message: ({ source }: { source: string }) =>
      `invalid mount config for type "bind": bind source path does not exist: ${source}`,
  },
  'mount-volume-absolute': {
    kind: 'invalid',
    message: ({ source }: { source: string }) => `invalid volume mount source, must not be an absolute path: ${source}`,
  },
  'mount-tmpfs-source': { kind: 'invalid', message: () => 'invalid tmpfs source, source must be empty' },
  'mount-type': { kind: 'invalid', message: ({ type }: { type: string }) => `invalid MountType: "${type}"` },
  'volume-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => reason,
  },
  'disk-not-mounted': waitingFor(
    ({ path, disk }: { path: string; disk: string }) =>
      `${path} is empty, because its disk is no longer mounted at ${disk}; mount it, or create any file in that directory to start without its data`,
  ),
  'database-data-overlooked': {
    kind: 'invalid',
    message: (found: { server: string; directory: string; writer: string; path: string }) =>
      `${found.server} would start empty in ${found.directory}, although ${found.path} has the data of ${found.writer}: deploy the image and the mounts with which that data was written, or if the image converts it, set the service label ruche.database to self-upgrading`,
  },
  'data-in-use-by-predecessor': waitingFor(
    (conflict: Conflict) => `waiting for the previous task to stop, because ${describeConflict('it', conflict)}`,
  ),
  'data-in-use-by-replica': waitingFor(
    (conflict: Conflict) =>
      `${describeConflict('another replica on this node', conflict)}; run one replica, or give each its own volume with {{.Task.Slot}} in the name`,
  ),
  'data-in-use-by-service': waitingFor(
    ({ service, ...conflict }: Conflict & { service: string }) =>
      `${describeConflict(`a task of ${service}`, conflict)}; stop that task, or give each its own volume`,
  ),
  'data-in-use-by-container': waitingFor(
    ({ container, ...conflict }: Conflict & { container: string }) =>
      advise`${describeConflict(`the container ${container} on this node`, conflict)}; run on that node: ${{ Kind: 'remove-engine-container', Container: container }}`,
  ),
  'volume-not-of-stack': {
    kind: 'invalid',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the existing volume ${name} ${reason}: declare it as external in the stack file, or use another name`,
  },
  'volume-config-changed': {
    kind: 'conflict',
    message: ({ name, difference }: { name: string; difference: string }) =>
      `volume ${name} already exists on this node with ${difference}, and a volume cannot be changed: use a new volume name in the service, or remove the volume and its containers from this node`,
  },
  'payload-pending': {
    kind: 'unavailable',
    retryable: true,
    message: ({ kind, name }: { kind: string; name: string }) =>
      `waiting for a manager to send ${kind} ${name}: nodes do not store secrets or configs on disk`,
  },
  'payload-not-found': {
    kind: 'notFound',
    message: ({ kind, name }: { kind: string; name: string }) =>
      `${kind} ${name} not found: it was removed; update the service to use an existing one`,
  },
  'payload-template-failed': {
    kind: 'invalid',
    message: ({ kind, name, reason }: { kind: string; name: string; reason: string }) =>
      `failed to expand templated ${kind} ${name}: ${reason}`,
  },
  'payloads-too-large': {
    kind: 'invalid',
    message: ({ limitMib }: { limitMib: number }) =>
      `the secret and config files of the task exceed ${limitMib} MiB in total; put large files in the image or a volume`,
  },
  'task-template-missing': {
    kind: 'internal',
    message: ({ taskId, specVersion }: { taskId: string; specVersion: number }) =>
      `the manager did not send spec version ${specVersion} for task ${taskId}`,
  },
  'task-container-not-found': {
    kind: 'notFound',
    message: ({ taskId }: { taskId: string }) => `No such container: the container of task ${taskId} does not exist`,
  },
  'container-inspect-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `failed to inspect the container: ${reason}`,
  },
  'task-runtime': {
    kind: 'notImplemented',
    message: ({ runtime }: { runtime: string }) => `task runtime ${runtime} is not supported on this node`,
  },
  'no-such-image': {
    kind: 'notFound',
    message: ({
      image,
      reason,
      transfer,
    }: {
      image: string;
      reason?: string | undefined;
      transfer?: string | undefined;
    }) =>
      `No such image: ${image}${reason === undefined ? '' : ` (pull: ${reason})`}${transfer === undefined ? '' : ` (transfer ${transfer})`}`,
  },
  'agent-state-corrupt': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) =>
      `the agent's state file is corrupt (${problem}): move it aside and restart the daemon; the managers will resend this node's tasks`,
  },
  'agent-state-version': {
    kind: 'internal',
    message: ({ version }: { version: number }) =>
      `the agent's state file has format version ${version}, which this daemon cannot read: run the daemon version that wrote it, or move the file aside and restart; the managers will resend this node's tasks`,
  },
  'engine-resync': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `resyncing containers with the engine: ${reason}`,
  },
  'agent-stopped': { kind: 'unavailable', retryable: true, message: () => 'the agent is stopping' },
  'step-canceled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what }: { what: string }) => `${what} was canceled because it is no longer needed`,
  },
  'pull-stalled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ image, timeoutMs }: { image: string; timeoutMs: number }) =>
      `pulling ${image}: no data from the registry for ${formatMs(timeoutMs)}`,
  },
  'session-lost': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the session with the manager ended: ${reason}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    agent: CodeOf<typeof agentError>;
  }
}
