import { type CodeOf, defineErrors, formatTimestamp, RucheError } from '../base/index.ts';
import { quoteCommand } from '../model/index.ts';

export const volumeDataError = defineErrors({
  /** The operation has changed nothing, and it would fail again. */
  'volume-operation-refused': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'volume-operation-out-of-space': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'volume-operation-failed': { kind: 'internal', message: ({ reason }: { reason: string }) => reason },
  'volume-operation-nested-subvolume': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'volume-writers-changed': {
    kind: 'conflict',
    message: ({ container }: { container: string }) => `${container} ran while the snapshot was taken; try again`,
  },
  'volume-node-failed': {
    kind: 'internal',
    message: ({ node, reason }: { node: string; reason: string }) => `on ${node}, ${reason}`,
  },
  'restored-login-rejected': {
    kind: 'conflict',
    message: ({ name, variables }: { name: string; variables: string }) =>
      `${name} rejects a login with the present ${variables}, and Ruche could not change that account in the restored data; give the account that value with ALTER USER or CREATE USER`,
  },
  'standby-failed': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => reason,
  },
  'volume-node-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ node, reason }: { node: string; reason: string }) => `the connection to ${node} failed: ${reason}`,
  },
  'volume-pool-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name }: { name: string }) =>
      `volume ${name} is in a volume pool that is missing or not mounted; see ${quoteCommand({ Kind: 'show-status' })}`,
  },
  'stored-file-damaged': {
    kind: 'conflict',
    message: ({ file, reason, remedy }: { file: string; reason: string; remedy: string }) =>
      `${file} is damaged (${reason}), and was left as it is. ${remedy}`,
  },
  'stored-file-newer': {
    kind: 'conflict',
    message: ({ file, version, supported }: { file: string; version: number; supported: number }) =>
      `${file} has format version ${version}, but this version of Ruche reads only ${supported}, so it was left as it is. Run the version that wrote it`,
  },
  'stream-invalid': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'backup-chain-incomplete': {
    kind: 'conflict',
    message: ({ id }: { id: string }) =>
      `snapshot ${id.slice(0, 8)} has expired, or a part of it is missing from the repository; choose another one`,
  },
  'backup-chain-damaged': {
    kind: 'conflict',
    message: ({ time, reason }: { time: string; reason: string }) =>
      `the continuous backup cannot be read from ${formatTimestamp(time)} on, so choose an earlier state: ${reason}`,
  },
  'restic-wrong-password': {
    kind: 'conflict',
    message: () =>
      'wrong password for the existing backup repository: use the password that it was created with, or choose an empty location for a new repository',
  },
  'restic-damaged': {
    kind: 'conflict',
    message: ({ id, reason }: { id: string; reason: string }) =>
      `snapshot ${id.slice(0, 8)} is damaged (${reason}); choose another one, and find all damaged ones with ${quoteCommand({ Kind: 'verify-backups' })}`,
  },
  'restic-unreadable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ node, reason }: { node: string; reason: string }) =>
      `${node} could not download a file of the backup repository, so its state is unknown; check the storage, and try again: ${reason}`,
  },
  'restic-locked': {
    kind: 'unavailable',
    retryable: true,
    message: ({ hostname }: { hostname: string }) =>
      `the backup repository is locked by restic on ${hostname}; wait until that has finished. The lock of a dead process expires after 30 minutes, or as soon as a former leader is back online or removed`,
  },
  'restic-append-only': {
    kind: 'conflict',
    message: () =>
      'the backup repository is append-only, so the cluster cannot delete anything in it; run restic on a machine with full access instead',
  },
  'restic-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ command, node, reason }: { command: string; node: string; reason: string }) =>
      `restic ${command} failed on ${node}: ${reason}`,
  },
});

export const refused = (reason: string) => volumeDataError('volume-operation-refused', { reason });
export const failed = (reason: string) => volumeDataError('volume-operation-failed', { reason });

/** The error of a node that refuses or stops a write, because its disk or its pool cannot spare the space. */
export const outOfSpace = (reason: string) => volumeDataError('volume-operation-out-of-space', { reason });
export const isOutOfSpace = (error: unknown): boolean =>
  error instanceof RucheError && error.code === 'volume-operation-out-of-space';

/** The error of a snapshot that would omit the files of a nested btrfs subvolume. Backups and exports can work around it. */
export const nestedSubvolume = (reason: string) => volumeDataError('volume-operation-nested-subvolume', { reason });
export const isNestedSubvolume = (error: unknown): boolean =>
  error instanceof RucheError && error.code === 'volume-operation-nested-subvolume';

declare module '../base/index.ts' {
  interface ErrorCodes {
    volumeData: CodeOf<typeof volumeDataError>;
  }
}

/** Reports whether an error says that a file is damaged, or is from a newer version of Ruche. */
export function isRefusedFile(error: unknown): error is RucheError {
  return error instanceof RucheError && (error.code === 'stored-file-damaged' || error.code === 'stored-file-newer');
}
