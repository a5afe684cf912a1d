import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { engineRunDirectory } from '../../src/node/runtime/embedded/embedded.ts';
import { nodeOf } from '../../test/support/previous-release.ts';
import { cleanUpBundles } from './bundles.ts';
import { Client } from './client.ts';

const REPOSITORY = join(import.meta.dirname, '../..');
/** A daemon normally starts in half a second. This allows for a heavily loaded host. */
const START_TIMEOUT_MS = 30_000;
/** A daemon normally stops within a second. After this timeout it is considered hung and is killed. */
const STOP_TIMEOUT_MS = 15_000;

/** Event loop delay statistics, in milliseconds. */
export interface LoopDelay {
  readonly n: number;
  readonly min: number;
  readonly median: number;
  readonly p99: number;
  readonly max: number;
}

interface StartOptions {
  /** A command that executes the daemon without forking, such as `nsenter` with its options. */
  readonly prefix?: readonly string[];
  /** Defaults to true. The measurement wakes the daemon 200 times per second, which adds to its CPU time. */
  readonly shouldMeasureLoopDelay?: boolean;
  /** The bundle of another release, from `buildPreviousRelease`. */
  readonly release?: string | undefined;
}

/** A Ruche daemon in a temporary directory. It runs from the built bundle if one exists, and otherwise from source. */
export class Daemon {
  readonly directory: string;
  readonly #child: ChildProcess;
  #output = '';

  private constructor(directory: string, child: ChildProcess) {
    this.directory = directory;
    this.#child = child;
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => {
        this.#output += chunk;
      });
  }

  /** Starts the daemon and resolves when its API responds. Cleans up on failure. */
  static async start(
    engine: 'embedded' | 'docker',
    dockerSocket?: string,
    { prefix = [], shouldMeasureLoopDelay = true, release }: StartOptions = {},
  ): Promise<Daemon> {
    const directory = await mkdtemp(join(tmpdir(), `ruche-bench-${engine}-`));
    const pathTo = (name: string) => join(directory, name);
    const configuration = {
      group: 'root',
      engine,
      socket: pathTo('ruche.sock'),
      stateDirectory: pathTo('state'),
      runDirectory: pathTo('run'),
      ...(dockerSocket !== undefined && { dockerSocket }),
    };
    await writeFile(pathTo('ruche.json'), JSON.stringify(configuration));
    const bundle = release ?? join(REPOSITORY, 'dist/ruche.mjs');
    const program = existsSync(bundle) ? bundle : join(REPOSITORY, 'src/cli/main.ts');
    const preload = ['--import', join(import.meta.dirname, 'loop-delay.mjs')];
    const [file = '', ...args] = [...prefix, nodeOf(program), ...preload, program];
    // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then cleans up.
    const child = spawn(file, [...args, 'daemon', '--config', pathTo('ruche.json')], {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    const daemon = new Daemon(directory, child);
    try {
      await daemon.#waitForReady();
      if (shouldMeasureLoopDelay) child.kill('SIGUSR2');
      return daemon;
    } catch (error) {
      await daemon.dispose();
      throw error;
    }
  }

  get socket(): string {
    return join(this.directory, 'ruche.sock');
  }

  /** The directory where the embedded engine stores container bundles. */
  get bundles(): string {
    return join(this.directory, 'state/engine/containers');
  }

  /** Stops the daemon with SIGTERM. Returns its event loop delay, or undefined if it exited without reporting one. */
  async stop(): Promise<LoopDelay | undefined> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) {
      const closed = once(this.#child, 'close');
      const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_TIMEOUT_MS);
      this.#child.kill('SIGTERM');
      await closed;
      clearTimeout(timer);
    }
    const line = this.#output.split('\n').find((text) => text.startsWith('{"loopDelay"'));
    // `loop-delay.mjs` writes this line.
    return line === undefined ? undefined : (JSON.parse(line) as { readonly loopDelay: LoopDelay }).loopDelay;
  }

  /** Stops the daemon and any remaining containers, and removes its directory. Safe to call twice. */
  async dispose(): Promise<void> {
    await this.stop();
    const [stateDirectory, runDirectory] = [join(this.directory, 'state'), join(this.directory, 'run')];
    await cleanUpBundles(this.bundles, join(engineRunDirectory({ stateDirectory, runDirectory }), 'runc'));
    await rm(this.directory, { recursive: true, force: true });
  }

  async #waitForReady(): Promise<void> {
    const client = new Client(this.socket);
    const isUp = async () => {
      if (this.#child.exitCode !== null) throw new Error(`the daemon exited during startup: ${this.#output}`);
      if (!existsSync(this.socket)) return false;
      return (await client.status('GET', '/_ping').catch(() => 0)) === 200;
    };
    try {
      await client.waitFor('the daemon responds', isUp, START_TIMEOUT_MS);
    } finally {
      client.close();
    }
  }
}
