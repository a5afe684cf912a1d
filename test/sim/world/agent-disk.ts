import type { AgentStateStorage } from '../../../src/agent/index.ts';
import type { Random } from '../../../src/base/index.ts';
import { between, happens, type Micros, ms, type Process } from '../virtual/index.ts';

/** What writing the agent's file takes: a sync, or two and a rename. */
const APPEND: readonly [Micros, Micros] = [ms(0.3), ms(2)];
const REPLACE: readonly [Micros, Micros] = [ms(0.5), ms(4)];

/** How often, and for how long at most, a write is done before its process hears of it: then it may die in between. */
const UNHEARD_SHARE = 0.1;
const UNHEARD: readonly [Micros, Micros] = [0, ms(1)];

/** The agent's file on a machine's disk: outlives processes and power. */
export class AgentFile {
  /** What was written, in order. In parts, for it grows with every status and is read once a start. */
  #parts: Uint8Array[] | undefined;

  get content(): Uint8Array | undefined {
    return this.#parts === undefined ? undefined : Buffer.concat(this.#parts);
  }

  replace(content: Uint8Array): void {
    this.#parts = [content];
  }

  /** Adds bytes; what is given back puts another addition in their place. */
  append(bytes: Uint8Array): (instead: Uint8Array) => void {
    this.#parts ??= [];
    const parts = this.#parts;
    const at = parts.push(bytes) - 1;
    return (instead) => {
      parts[at] = instead;
    };
  }
}

/**
 * The file as one process writes it. A crash during a replacement leaves the old content or the new one, whole; one during an addition
 * leaves any part of it behind the old content.
 */
export function agentStorage(file: AgentFile, process: Process, random: Random): AgentStateStorage {
  const wait = (delay: Micros) =>
    new Promise<void>((resolve) => {
      process.after(delay, resolve);
    });
  const unheard = () => (happens(random, UNHEARD_SHARE) ? wait(between(random, UNHEARD)) : undefined);
  return {
    read: () => process.receive(Promise.resolve(file.content)),
    replace: async (parts) => {
      const content = Buffer.concat([...parts]);
      await wait(between(random, REPLACE));
      file.replace(content);
      await unheard();
    },
    append: async (parts) => {
      const added = Buffer.concat([...parts]);
      // From now on a part of it may be there, all of it once the process has waited for the sync.
      const complete = file.append(added.subarray(0, random.below(added.length + 1)));
      await wait(between(random, APPEND));
      complete(added);
      await unheard();
    },
    close: () => Promise.resolve(),
  };
}
