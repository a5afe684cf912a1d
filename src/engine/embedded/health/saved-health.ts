import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import type { Health } from './health.ts';

/** Format of `health.json`. */
const HEALTH_VERSION = 1;
const FILE = 'health.json';

/** What the checks of one run of a container have shown; `startedAt` says which run. */
interface SavedHealth {
  readonly version: typeof HEALTH_VERSION;
  readonly startedAt: string;
  readonly health: Health;
}

/** The run that a container is in, or was in last. */
function runOf({ record: { state } }: Container): string | undefined {
  return state.kind === 'running' || state.kind === 'exited' ? state.startedAt : undefined;
}

/**
 * Keeps a container's health for the next daemon. Not synced: after a crash of the machine the run that it belongs to is over, and
 * a crash of the daemon loses nothing that was written.
 */
export async function saveHealth(container: Container, health: Health): Promise<void> {
  const startedAt = runOf(container);
  if (startedAt === undefined) return;
  const saved: SavedHealth = { version: HEALTH_VERSION, startedAt, health };
  const path = join(container.bundle, FILE);
  await writeFile(`${path}.new`, JSON.stringify(saved), { mode: 0o600 });
  await rename(`${path}.new`, path);
}

/** What an earlier daemon knew of this run's health; `undefined` when there is nothing, or nothing that can be read. */
export async function readHealth(container: Container): Promise<Health | undefined> {
  const text = await readIfThere(join(container.bundle, FILE));
  return text === undefined ? undefined : decodeHealth(text, runOf(container));
}

/** The health in the text of a file, if it is that of the run that began at `startedAt`. */
export function decodeHealth(text: string, startedAt: string | undefined): Health | undefined {
  let saved: Partial<SavedHealth> | null;
  try {
    saved = JSON.parse(text) as Partial<SavedHealth> | null; // Looked at before it is believed.
  } catch {
    // Cut short by a crash of the machine: the checks find out again.
    return undefined;
  }
  if (saved?.version !== HEALTH_VERSION || saved.startedAt !== startedAt) return undefined;
  const { health } = saved;
  const isWhole =
    health !== undefined &&
    ['starting', 'healthy', 'unhealthy'].includes(health.Status) &&
    Number.isInteger(health.FailingStreak) &&
    Array.isArray(health.Log);
  return isWhole ? health : undefined;
}
