import { type CodeOf, defineErrors, formatMs } from '../base/index.ts';

export const osError = defineErrors({
  'state-unreadable': {
    kind: 'internal',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `cannot use ${file}: ${reason}. Nothing was changed. Restore it from a backup, or force this node to leave the swarm`,
  },
  'helper-task-failed': {
    kind: 'internal',
    message: ({ what, reason }: { what: string; reason: string }) => `${what} failed: ${reason}`,
  },
  'helper-task-stalled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what, timeoutMs }: { what: string; timeoutMs: number }) =>
      `${what} made no progress for ${formatMs(timeoutMs)}: check that the disks and file servers involved respond`,
  },
  'path-unresponsive': {
    kind: 'unavailable',
    retryable: true,
    message: ({ path, timeoutMs }: { path: string; timeoutMs: number }) =>
      `${path} did not respond within ${formatMs(timeoutMs)}: check the disk or file server that provides it`,
  },
  'path-inaccessible': {
    kind: 'invalid',
    message: ({ path, reason }: { path: string; reason: string }) => `cannot access ${path}: ${reason}`,
  },
  'path-check-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `cannot start a process to access ${path}: ${reason}`,
  },
  'program-unusable': {
    kind: 'unavailable',
    message: ({ name, node, detail, fix }: { name: string; node: string; detail: string; fix: string }) =>
      `${name} on ${node}: ${detail}. To fix it: ${fix}`,
  },
  'engine-tool-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ tool, reason }: { tool: string; reason: string }) => `${tool} failed: ${reason}`,
  },
  'engine-files-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ path, reason, systemCode }: { path: string; reason: string; systemCode?: string | undefined }) =>
      systemCode === 'ENOSPC'
        ? `no space left on device: free up space on the disk that contains ${path}`
        : `${reason}`,
  },
  'container-signal-invalid': {
    kind: 'invalid',
    message: ({ signal }: { signal: string }) => `invalid signal: ${signal}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    os: CodeOf<typeof osError>;
  }
}
