import type { ErrorTable } from './kinds.ts';

/** Errors raised by agent. A code is stable API: add, never rename. The mount texts are Swarm's (its worker writes them). */
export const agentErrors = {
  'mount-target-relative': {
    kind: 'invalid',
    text: ({ target }) => `invalid mount target, must be an absolute path: ${target}`,
  },
  'mount-bind-relative': {
    kind: 'invalid',
    text: ({ source }) => `invalid bind mount source, must be an absolute path: ${source}`,
  },
  /** As the engine under Swarm 20.10 words it; recorded. */
  'mount-bind-missing': {
    kind: 'invalid',
    text: ({ source }) => `invalid mount config for type "bind": bind source path does not exist: ${source}`,
  },
  'mount-volume-absolute': {
    kind: 'invalid',
    text: ({ source }) => `invalid volume mount source, must not be an absolute path: ${source}`,
  },
  'mount-tmpfs-source': {
    kind: 'invalid',
    text: () => 'invalid tmpfs source, source must be empty',
  },
  'mount-type': {
    kind: 'invalid',
    text: ({ type }) => `invalid MountType: "${type}"`,
  },
  'payload-awaited': {
    kind: 'unavailable',
    text: ({ kind, name }) => `waiting for a manager to send ${kind} ${name}: nodes keep none on their disks`,
  },
  'payload-gone': {
    kind: 'notFound',
    text: ({ kind, name }) => `${kind} ${name} not found: it was removed; update the service to one that exists`,
  },
  'payload-not-expanded': {
    kind: 'invalid',
    text: ({ kind, name, reason }) => `failed to expand templated ${kind} ${name}: ${reason}`,
  },
  'payloads-no-memory': {
    kind: 'internal',
    text: ({ directory, reason }) =>
      `secrets and configs are not written to a disk, and ${directory} is on one: give the daemon a runDirectory on a tmpfs, or the right to mount one (${reason})`,
  },
  'payloads-not-written': {
    kind: 'internal',
    text: ({ reason }) => `the node can't write the task's secrets and configs: ${reason}`,
  },
  'task-template-missing': {
    kind: 'internal',
    text: ({ taskId, specVersion }) => `the managers sent no specification ${specVersion} for task ${taskId}`,
  },
  'task-container-gone': {
    kind: 'notFound',
    text: ({ taskId }) => `No such container: of task ${taskId}`,
  },
  'container-not-shown': {
    kind: 'unavailable',
    text: ({ reason }) => `the engine does not show the container: ${reason}`,
  },
  'task-runtime': {
    kind: 'notImplemented',
    text: ({ runtime }) => `task runtime ${runtime} can't run on this node`,
  },
  'no-such-image': {
    kind: 'notFound',
    text: ({ image, reason, transfer }) =>
      `No such image: ${image}${reason === undefined ? '' : ` (pull: ${reason})`}${transfer === undefined ? '' : ` (transfer ${transfer})`}`,
  },
  'agent-state-damaged': {
    kind: 'internal',
    text: ({ problem }) =>
      `the agent's state file is damaged (${problem}): move it away and start again, the managers will send what this node runs`,
  },
  'agent-state-unwritten': {
    kind: 'unavailable',
    text: ({ reason }) => `the node can't write down what it shall run: ${reason}`,
  },
  'agent-state-version': {
    kind: 'internal',
    text: ({ version }) =>
      `the agent's state file has format version ${version}, which this daemon can't read: use the one that wrote it, or move the file away and start again, the managers will send what this node runs`,
  },
  'engine-relisted': {
    kind: 'unavailable',
    text: ({ reason }) => `the container engine is asked again for all containers: ${reason}`,
  },
  'agent-stopped': {
    kind: 'unavailable',
    text: () => 'the agent is stopping',
  },
  'step-cancelled': {
    kind: 'unavailable',
    text: ({ what }) => `${what} was given up, it is not wanted any more`,
  },
  'pull-stalled': {
    kind: 'unavailable',
    text: ({ image, timeoutMs }) => `pulling ${image}: the registry sent nothing for ${timeoutMs} ms`,
  },
  'session-lost': {
    kind: 'unavailable',
    text: ({ reason }) => `the session with the manager ended: ${reason}`,
  },
  /** What a test or the simulator lets the simulated engine say. */
  'simulated-refusal': {
    kind: 'internal',
    text: ({ text }) => String(text),
  },
  'simulated-outage': {
    kind: 'unavailable',
    text: () => 'Cannot connect to the container engine. Is it running?',
  },
} as const satisfies ErrorTable;
