import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Cancel, Clock } from '../../../src/base/index.ts';
import { type Images, openImages } from '../../../src/images/images.ts';
import type { ImagesOptions } from '../../../src/images/options.ts';
import type { RegistrySettings } from '../../../src/images/registry/settings.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { type ArchiveEntry, buildArchive } from './archive.ts';

/** A clock whose timers fire immediately. It records each requested delay in `waits`. */
export class InstantClock implements Clock {
  readonly waits: number[] = [];
  readonly #inner = new ManualClock(Date.UTC(2026, 0, 1));

  now(): number {
    return this.#inner.now();
  }

  after(delayMs: number, callback: () => void): Cancel {
    this.waits.push(delayMs);
    const timer = setImmediate(() => {
      this.#inner.advance(delayMs);
      callback();
    });
    return () => clearImmediate(timer);
  }
}

export const NO_REGISTRIES: RegistrySettings = {
  insecureRegistries: [],
  mirrors: [],
  allowedAddresses: [],
  // Test registries listen in the process of the test.
  metadataAddresses: [],
  isDaemonPort: async () => false,
  readRoutes: async () => [],
  certificateDirectories: [],
  proxy: {},
};

/** An image store in its own temporary directory. */
export interface TestStore {
  readonly directory: string;
  readonly clock: InstantClock;
  readonly warnings: object[];
  /** Opens the store. Call it again to simulate a restart. */
  open(options?: Partial<ImagesOptions>): Promise<Images>;
  remove(): Promise<void>;
}

export async function testStore(): Promise<TestStore> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-images-'));
  const clock = new InstantClock();
  const warnings: object[] = [];
  const log = { info: () => undefined, warn: (fields: object) => void warnings.push(fields) };
  return {
    directory,
    clock,
    warnings,
    open: (options = {}) =>
      openImages({ directory, registries: NO_REGISTRIES, clock, log, isRunning: () => false, ...options }),
    remove: () => rm(directory, { recursive: true, force: true }),
  };
}

/** Builds a layer and returns both the plain tar and the gzipped blob that a registry serves. */
export function buildLayer(members: readonly ArchiveEntry[]): { readonly plain: Buffer; readonly blob: Buffer } {
  const plain = buildArchive(members);
  return { plain, blob: gzipSync(plain) };
}

/** Builds a layer of incompressible random data. */
export function largeLayer(sizeBytes: number): { readonly plain: Buffer; readonly blob: Buffer } {
  return buildLayer([{ name: 'data', body: randomBytes(sizeBytes) }]);
}

export async function* singleChunk(bytes: Buffer): AsyncGenerator<Buffer> {
  yield bytes;
}

export const neverAborted: AbortSignal = new AbortController().signal;
