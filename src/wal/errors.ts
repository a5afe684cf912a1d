import { type CodeOf, defineErrors, formatBytes } from '../base/index.ts';

export const walError = defineErrors({
  'log-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      'the disk that holds the cluster state is full, so nothing was written. Free some space and try again',
  },
  'log-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ operation }: { operation: string }) =>
      `the disk that holds the cluster state failed (${operation}); this manager is stopping`,
  },
  'log-closed': { kind: 'unavailable', retryable: true, message: () => 'this daemon is stopping' },
  'log-corrupt': {
    kind: 'internal',
    message: ({ file, offset, reason }: { file: string; offset: number; reason: string }) =>
      `the cluster state is corrupt: ${file} at byte ${offset}: ${reason}. ` +
      'Nothing was changed. Restore the state directory from a backup. Alternatively, if the other managers have a quorum, move the Raft log aside; this node then becomes a worker',
  },
  'log-wrong-key': {
    kind: 'internal',
    message: ({ file }: { file: string }) =>
      `${file} was encrypted with a key that is not in this node's key file. Restore the key file that belongs to this state`,
  },
  'log-newer-format': {
    kind: 'internal',
    message: ({ file, version, newest }: { file: string; version: number; newest: number }) =>
      `${file} uses format version ${version}, but this version of Ruche supports only versions up to ${newest}. Nothing was changed. Start a newer version of Ruche`,
  },
  'log-entry-too-large': {
    kind: 'invalid',
    message: ({ sizeBytes, limitBytes }: { sizeBytes: number; limitBytes: number }) =>
      `an entry of ${formatBytes(sizeBytes)} exceeds the limit of ${formatBytes(limitBytes)}`,
  },
  'snapshot-replaced': {
    kind: 'unavailable',
    retryable: true,
    message: ({ index }: { index: number }) => `the snapshot at index ${index} has been replaced by a newer one`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    wal: CodeOf<typeof walError>;
  }
}
