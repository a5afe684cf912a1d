import { type CodeOf, defineErrors } from '../base/index.ts';

export const agentError = defineErrors({
  'mount-target-relative': {
    kind: 'invalid',
    message: ({ target }: { target: string }) => `invalid mount target, must be an absolute path: ${target}`,
  },
  'mount-bind-relative': {
    kind: 'invalid',
    message: ({ source }: { source: string }) => `invalid bind mount source, must be an absolute path: ${source}`,
  },
  /** As the engine under Swarm 20.10 words it; recorded. */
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
  'payload-awaited': {
    kind: 'unavailable',
    retryable: true,
    message: ({ kind, name }: { kind: string; name: string }) =>
      `waiting for a manager to send ${kind} ${name}: nodes keep none on their disks`,
  },
  'payload-gone': {
    kind: 'notFound',
    message: ({ kind, name }: { kind: string; name: string }) =>
      `${kind} ${name} not found: it was removed; update the service to one that exists`,
  },
  'payload-not-expanded': {
    kind: 'invalid',
    message: ({ kind, name, reason }: { kind: string; name: string; reason: string }) =>
      `failed to expand templated ${kind} ${name}: ${reason}`,
  },
  'task-template-missing': {
    kind: 'internal',
    message: ({ taskId, specVersion }: { taskId: string; specVersion: number }) =>
      `the managers sent no specification ${specVersion} for task ${taskId}`,
  },
  'task-container-gone': {
    kind: 'notFound',
    message: ({ taskId }: { taskId: string }) => `No such container: of task ${taskId}`,
  },
  'container-not-shown': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the engine does not show the container: ${reason}`,
  },
  'task-runtime': {
    kind: 'notImplemented',
    message: ({ runtime }: { runtime: string }) => `task runtime ${runtime} can't run on this node`,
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
  'agent-state-damaged': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) =>
      `the agent's state file is damaged (${problem}): move it away and start again, the managers will send what this node runs`,
  },
  'agent-state-version': {
    kind: 'internal',
    message: ({ version }: { version: number }) =>
      `the agent's state file has format version ${version}, which this daemon can't read: use the one that wrote it, or move the file away and start again, the managers will send what this node runs`,
  },
  'engine-relisted': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the container engine is asked again for all containers: ${reason}`,
  },
  'agent-stopped': { kind: 'unavailable', retryable: true, message: () => 'the agent is stopping' },
  'step-cancelled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what }: { what: string }) => `${what} was given up, it is not wanted any more`,
  },
  'pull-stalled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ image, timeoutMs }: { image: string; timeoutMs: number }) =>
      `pulling ${image}: the registry sent nothing for ${timeoutMs} ms`,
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
