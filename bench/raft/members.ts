import type { ChildProcess } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cpuMs, kill } from '../managers/processes.ts';
import { PutClient } from './put-client.ts';

/** Enough time for three processes to form a cluster on a loaded host. */
const START_TIMEOUT_MS = 60_000;

export interface Launched {
  readonly processes: readonly ChildProcess[];
  /** Resolves with the port on which the leader accepts puts, once all members have joined. */
  readonly leader: (signal: AbortSignal) => Promise<number>;
}

/** A Raft cluster of processes on loopback, with its data in a temporary directory. */
export class Members {
  readonly client: PutClient;
  readonly #processes: Launched['processes'];
  readonly #cleanUp: () => Promise<void>;

  private constructor(client: PutClient, processes: Launched['processes'], cleanUp: () => Promise<void>) {
    this.client = client;
    this.#processes = processes;
    this.#cleanUp = cleanUp;
  }

  /** Starts the cluster. Cleans up and rejects if a process exits, startup times out, or `signal` is aborted. */
  static async start(launch: (directory: string) => Promise<Launched>, signal: AbortSignal): Promise<Members> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-raft-'));
    let processes: Launched['processes'] = [];
    const cleanUp = async () => {
      await Promise.all(processes.map(kill));
      await rm(directory, { recursive: true });
    };
    const failed = new AbortController();
    try {
      const launched = await launch(directory);
      processes = launched.processes;
      for (const child of processes)
        child.once('exit', (code) => failed.abort(new Error(`${child.spawnfile} exited with code ${code}`)));
      const combined = AbortSignal.any([signal, failed.signal, AbortSignal.timeout(START_TIMEOUT_MS)]);
      return new Members(await PutClient.connect(await launched.leader(combined)), processes, cleanUp);
    } catch (error) {
      await cleanUp();
      throw error;
    }
  }

  /** Returns the CPU time that all members have used so far, in milliseconds. */
  cpuMs(): number {
    return this.#processes.reduce((sum, child) => sum + cpuMs(child), 0);
  }

  async close(): Promise<void> {
    this.client.close();
    await this.#cleanUp();
  }
}
