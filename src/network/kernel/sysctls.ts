import { closeSync, existsSync, readSync } from 'node:fs';
import { ifExists, openInNetwork } from '../../os/index.ts';
import { HOST_NAMESPACE } from '../plan/names.ts';

/** An open file under /proc/sys/net. It stays bound to its original namespace but does not keep it alive. */
export interface OpenSysctl {
  /** Returns `undefined` if the device or namespace has been removed. Throws on other errors. */
  read(): string | undefined;
  close(): void;
}

/** Access to the sysctls of any namespace. Names are paths relative to /proc/sys/net. */
export interface Sysctls {
  /** Whether a directory such as `bridge` exists. Some directories appear only when a kernel module is loaded. */
  has(directory: string): boolean;
  /** Opens the sysctls that exist. Rejects if the namespace does not exist. */
  open(namespace: string, names: readonly string[]): Promise<ReadonlyMap<string, OpenSysctl>>;
}

const DIRECTORY = '/proc/sys/net';

/** @param hostPath The path of the host's namespace. */
export function kernelSysctls(hostPath = '/proc/self/ns/net'): Sysctls {
  return {
    has: (directory) => existsSync(`${DIRECTORY}/${directory}`),
    async open(namespace, names) {
      const namespacePath = namespace === HOST_NAMESPACE ? hostPath : `/run/netns/${namespace}`;
      const paths = names.map((name) => `${DIRECTORY}/${name}`);
      const descriptors = await openInNetwork(namespacePath, paths);
      const opened = new Map<string, OpenSysctl>();
      for (const [index, name] of names.entries()) {
        const descriptor = descriptors[index];
        if (descriptor !== undefined) opened.set(name, sysctlFromDescriptor(descriptor));
      }
      return opened;
    },
  };
}

/** Planned values are small numbers, so the first bytes are enough to detect a difference. */
const readBuffer = Buffer.alloc(16);

function sysctlFromDescriptor(descriptor: number): OpenSysctl {
  return {
    read: () =>
      ifExists(() =>
        readBuffer.toString('latin1', 0, readSync(descriptor, readBuffer, 0, readBuffer.length, 0)).trim(),
      ),
    close: () => closeSync(descriptor),
  };
}
