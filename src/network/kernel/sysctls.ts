import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import { ifExists } from '../../os/index.ts';
import { HOST_NAMESPACE } from '../plan/names.ts';
import type { Follow } from './follow.ts';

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
/** The file descriptors that every POSIX shell can redirect. */
const DESCRIPTORS = [3, 4, 5, 6, 7, 8, 9];

/**
 * Node.js cannot enter a network namespace, so a shell opens the files there. The shell is killed once this process has
 * reopened them through /proc.
 */
export function kernelSysctls(follow: Follow): Sysctls {
  return {
    has: (directory) => existsSync(`${DIRECTORY}/${directory}`),
    async open(namespace, names) {
      const opened = new Map<string, OpenSysctl>();
      try {
        for (let index = 0; index < names.length; index += DESCRIPTORS.length) {
          const chunk = names.slice(index, index + DESCRIPTORS.length);
          await withProcess(follow, openSysctlsCommand(namespace, chunk), (pid) => {
            for (const [index, name] of chunk.entries()) {
              const descriptor = ifExists(() => openSync(`/proc/${pid}/fd/${DESCRIPTORS[index]}`, 'r'));
              if (descriptor !== undefined) opened.set(name, sysctlFromDescriptor(descriptor));
            }
          });
        }
      } catch (error) {
        for (const sysctl of opened.values()) sysctl.close();
        throw error;
      }
      return opened;
    },
  };
}

/**
 * Returns a shell command that opens the sysctls, prints its PID and stops itself. It must not start another program,
 * which would reuse the descriptors that stayed free.
 */
function openSysctlsCommand(namespace: string, names: readonly string[]): readonly string[] {
  const lines = names.map((name, index) => `command exec ${DESCRIPTORS[index]}< ${DIRECTORY}/${name}`);
  const inside = namespace === HOST_NAMESPACE ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
  return [...inside, 'sh', '-c', [...lines, 'echo $$', 'kill -STOP $$'].join('\n')];
}

async function withProcess(follow: Follow, command: readonly string[], use: (pid: number) => void): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  const stop = follow(command, { data: resolve, end: (reason) => reject(new Error(reason)) });
  try {
    use(Number(String(await promise)));
  } finally {
    stop();
  }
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
