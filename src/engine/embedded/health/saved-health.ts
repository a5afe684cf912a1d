import { join } from 'node:path';
import { readIfExists, replaceFileWithoutSync } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import type { Health } from './health.ts';

/** The format version of `health.json`. */
const HEALTH_VERSION = 1;
const FILE = 'health.json';

/** The health of one run of a container. `startedAt` identifies the run. */
interface SavedHealth {
  readonly version: typeof HEALTH_VERSION;
  readonly startedAt: string;
  readonly health: Health;
}

/** Returns the start time of the container's current or last run. */
function runStartedAt({ record: { state } }: Container): string | undefined {
  return state.kind === 'running' || state.kind === 'exited' ? state.startedAt : undefined;
}

/** Saves a container's health for the next daemon. No fsync is needed, because a host crash also ends the run. */
export async function saveHealth(container: Container, health: Health): Promise<void> {
  const startedAt = runStartedAt(container);
  if (startedAt === undefined) return;
  const saved: SavedHealth = { version: HEALTH_VERSION, startedAt, health };
  const path = join(container.bundle, FILE);
  await replaceFileWithoutSync(path, JSON.stringify(saved));
}

/** Returns the health that a previous daemon saved for this run, or `undefined` if it is missing or unreadable. */
export async function readHealth(container: Container): Promise<Health | undefined> {
  const text = await readIfExists(join(container.bundle, FILE));
  return text === undefined ? undefined : decodeHealth(text, runStartedAt(container));
}

/** Decodes saved health. Returns `undefined` unless it is valid and belongs to the run that started at `startedAt`. */
export function decodeHealth(text: string, startedAt: string | undefined): Health | undefined {
  let saved: Partial<SavedHealth> | null;
  try {
    saved = JSON.parse(text) as Partial<SavedHealth> | null; // Validated below.
  } catch {
    // A host crash truncated the file. The next checks determine the health again.
    return undefined;
  }
  if (saved?.version !== HEALTH_VERSION || saved.startedAt !== startedAt) return undefined;
  const { health } = saved;
  const isValid =
    health !== undefined &&
    ['starting', 'healthy', 'unhealthy'].includes(health.Status) &&
    Number.isInteger(health.FailingStreak) &&
    Array.isArray(health.Log);
  return isValid ? health : undefined;
}
