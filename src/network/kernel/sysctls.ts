import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import { MACHINE } from '../plan/names.ts';
import type { Follow } from './watch.ts';

/** A file below /proc/sys/net. It stays that of the namespace in which it was opened, and does not keep that alive. */
export interface OpenSwitch {
  /** Nothing once it has gone with its device or its namespace; throws where it can't be read for another reason. */
  read(): string | undefined;
  close(): void;
}

/** The switches of all namespaces, by their names below /proc/sys/net. */
export interface Switches {
  /** Whether the kernel has those of a directory such as `bridge` now: they come with a module. */
  has(directory: string): boolean;
  /** Those that are there. Rejects where the namespace is not. */
  open(namespace: string, names: readonly string[]): Promise<ReadonlyMap<string, OpenSwitch>>;
}

const DIRECTORY = '/proc/sys/net';
/** Those that each shell can name. */
const DESCRIPTORS = [3, 4, 5, 6, 7, 8, 9];

/** This process can enter no namespace: a shell opens the files there, and is ended as soon as they are taken over. */
export function kernelSwitches(follow: Follow): Switches {
  return {
    has: (directory) => existsSync(`${DIRECTORY}/${directory}`),
    async open(namespace, names) {
      const opened = new Map<string, OpenSwitch>();
      try {
        for (let at = 0; at < names.length; at += DESCRIPTORS.length) {
          const some = names.slice(at, at + DESCRIPTORS.length);
          await whileHeld(follow, holding(namespace, some), (pid) => {
            for (const [place, name] of some.entries()) {
              const descriptor = unlessGone(() => openSync(`/proc/${pid}/fd/${DESCRIPTORS[place]}`, 'r'));
              if (descriptor !== undefined) opened.set(name, switchAt(descriptor));
            }
          });
        }
      } catch (error) {
        for (const one of opened.values()) one.close();
        throw error;
      }
      return opened;
    },
  };
}

/** Says its process id when it has opened them, and stops: a program that it started would open files on the descriptors that stayed free. */
function holding(namespace: string, names: readonly string[]): readonly string[] {
  const lines = names.map((name, at) => `command exec ${DESCRIPTORS[at]}< ${DIRECTORY}/${name}`);
  const inside = namespace === MACHINE ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
  return [...inside, 'sh', '-c', [...lines, 'echo $$', 'kill -STOP $$'].join('\n')];
}

async function whileHeld(follow: Follow, command: readonly string[], use: (pid: number) => void): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  const end = follow(command, { data: resolve, end: (why) => reject(new Error(why)) });
  try {
    use(Number(String(await promise)));
  } finally {
    end();
  }
}

/** Ours are single digits; what is longer differs from them in its beginning. */
const value = Buffer.alloc(16);

function switchAt(descriptor: number): OpenSwitch {
  return {
    read: () => unlessGone(() => value.toString('latin1', 0, readSync(descriptor, value, 0, value.length, 0)).trim()),
    close: () => closeSync(descriptor),
  };
}

function unlessGone<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}
