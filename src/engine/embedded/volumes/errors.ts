import { type CodeOf, defineErrors } from '../../../base/index.ts';
import { COMMAND } from '../../../model/index.ts';

type PluginCall = { action: string; name: string; driver: string };

/** Volume errors of the embedded engine. Messages that Docker also has keep its wording. */
export const volumeError = defineErrors({
  'volume-name-short': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `create ${name}: volume name is too short, names should be at least two alphanumeric characters`,
  },
  'volume-name-long': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `create ${name}: volume name is too long, the maximum is 255 characters`,
  },
  'volume-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `create ${name}: ${JSON.stringify(name)} includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
  },
  'volume-driver-unknown': {
    kind: 'notFound',
    message: ({ action, name, driver }: PluginCall) =>
      `${action} ${name}: error looking up volume plugin ${driver}: plugin "${driver}" not found`,
  },
  // The agent would retry an `unavailable` error on this node. A failed task can be replaced on another one.
  'volume-plugin-unavailable': {
    kind: 'internal',
    message: ({ action, name, driver, reason }: PluginCall & { reason: string }) =>
      `${action} ${name}: volume plugin ${driver} is not available: ${reason}; check the plugin on this node`,
  },
  'volume-plugin-protocol': { kind: 'internal', message: ({ problem }: { problem: string }) => problem },
  'volume-plugin-failed': {
    kind: 'internal',
    message: ({ action, name, driver, reason }: PluginCall & { reason: string }) =>
      `${action} ${name}: volume plugin ${driver} failed: ${reason}`,
  },
  'volume-driver-conflict': {
    kind: 'conflict',
    message: ({ name, driver }: { name: string; driver: string }) =>
      `create ${name}: a volume with this name already exists with the driver ${driver}; remove it or use another name`,
  },
  'volume-option-unknown': {
    kind: 'invalid',
    message: ({ name, option }: { name: string; option: string }) => `create ${name}: invalid option: "${option}"`,
  },
  'volume-option-missing': {
    kind: 'invalid',
    message: ({ name, option }: { name: string; option: string }) =>
      `create ${name}: missing required option: "${option}"`,
  },
  'volume-size-option': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `create ${name}: quota size requested but no quota support`,
  },
  'volume-unknown': { kind: 'notFound', message: ({ name }: { name: string }) => `get ${name}: no such volume` },
  'volume-in-use': {
    kind: 'conflict',
    message: ({ name, containers }: { name: string; containers: string }) =>
      `remove ${name}: volume is in use - [${containers}]`,
  },
  'volume-still-mounted': {
    kind: 'conflict',
    message: ({ name, path }: { name: string; path: string }) =>
      `remove ${name}: ${path} is not an empty directory and its device may still be mounted; unmount it and try again`,
  },
  'volume-filter-unknown': { kind: 'invalid', message: ({ key }: { key: string }) => `Invalid filter '${key}'` },
  'volume-filter-invalid': {
    kind: 'invalid',
    message: ({ key, value }: { key: string; value: string }) => `Invalid filter '${key}=[${value}]'`,
  },
  'volume-device-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name, reason }: { name: string; reason: string }) =>
      `cannot mount volume ${name}: ${reason}. Check the disk or file server that provides it`,
  },
  'volume-mount-failed': {
    kind: 'internal',
    message: ({ target, reason }: { target: string; reason: string }) =>
      `error while mounting volume '${target}': failed to mount local volume: ${reason}`,
  },
  'volume-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name, directory }: { name: string; directory: string }) =>
      `failed to copy the image's content into volume ${name}: no space left on device; free up space in ${directory}, for example with ${COMMAND.dockerVolumePrune}`,
  },
  'volume-copy-failed': {
    kind: 'internal',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `failed to copy the image's content into volume ${name}: ${reason}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    volume: CodeOf<typeof volumeError>;
  }
}
