import type { AgentStateStorage } from '../../../src/agent/index.ts';
import type { Random } from '../../../src/base/index.ts';
import { type Micros, ms, type Process, randomBetween, withProbability } from '../virtual/index.ts';
import { Gate } from './gate.ts';

/** Write latencies. An append needs one sync, and a replacement needs two syncs and a rename. */
const APPEND_LATENCY: readonly [Micros, Micros] = [ms(0.3), ms(2)];
const REPLACE_LATENCY: readonly [Micros, Micros] = [ms(0.5), ms(4)];

/**
 * Probability and duration of a delay between a write becoming durable and the process seeing it complete. The process
 * can crash in that window.
 */
const COMPLETION_DELAY_PROBABILITY = 0.1;
const COMPLETION_DELAY: readonly [Micros, Micros] = [0, ms(1)];

/** The agent's state file on a host's disk. It survives process crashes and power loss. */
export class AgentFile {
  /** Writes hang while it is closed. */
  readonly disk = new Gate();
  /** The content is stored as chunks because it grows with every status update but is read only at startup. */
  #chunks: Uint8Array[] | undefined;

  get content(): Uint8Array | undefined {
    return this.#chunks === undefined ? undefined : Buffer.concat(this.#chunks);
  }

  replace(content: Uint8Array): void {
    this.#chunks = [content];
  }

  /** Appends bytes and returns a function that replaces the appended bytes. */
  append(bytes: Uint8Array): (replacement: Uint8Array) => void {
    this.#chunks ??= [];
    const chunks = this.#chunks;
    const index = chunks.push(bytes) - 1;
    return (replacement) => {
      chunks[index] = replacement;
    };
  }
}

/**
 * Returns one process's handle to the file. A crash during a replacement leaves either the complete old content or the
 * complete new content. A crash during an append leaves an arbitrary prefix of the appended bytes.
 */
export function agentStorage(file: AgentFile, process: Process, random: Random): AgentStateStorage {
  const wait = (delay: Micros) =>
    new Promise<void>((resolve) => {
      process.after(delay, resolve);
    });
  const maybeDelayCompletion = () =>
    withProbability(random, COMPLETION_DELAY_PROBABILITY) ? wait(randomBetween(random, COMPLETION_DELAY)) : undefined;
  return {
    read: () => process.receive(Promise.resolve(file.content)),
    replace: async (chunks) => {
      const content = Buffer.concat([...chunks]);
      if (file.disk.isClosed) await process.receive(file.disk.opened());
      await wait(randomBetween(random, REPLACE_LATENCY));
      file.replace(content);
      await maybeDelayCompletion();
    },
    append: async (chunks) => {
      const added = Buffer.concat([...chunks]);
      if (file.disk.isClosed) await process.receive(file.disk.opened());
      // Until the sync completes, only a prefix of the data is durable.
      const complete = file.append(added.subarray(0, random.below(added.length + 1)));
      await wait(randomBetween(random, APPEND_LATENCY));
      complete(added);
      await maybeDelayCompletion();
    },
    close: () => Promise.resolve(),
  };
}
