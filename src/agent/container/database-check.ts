/** The health check that a recognized database gets if it has no other. See docs/design/databases.md. */
import {
  checkedDatabaseOf,
  type Healthcheck,
  msToNanos,
  type RecognizedDatabase,
  type TaskTemplate,
  UNLIMITED_START_MS,
} from '../../model/index.ts';
import { readScript } from '../../os/index.ts';

/** A server that listens only on a Unix socket is first checked after this many milliseconds. */
const INTERVAL_MS = 10_000;
/**
 * The check only decides when a task is ready. Stopping a server that is overloaded, or that recovers from the crash of
 * a backend, would prolong the outage. These retries last for more than a day.
 */
const RETRIES = 10_000;

/** Returns a command that succeeds once a database accepts connections, and its entrypoint has finished. */
export function readinessCommand({ name, directory }: Pick<RecognizedDatabase, 'name' | 'directory'>): string[] {
  const script = readScript(name === 'PostgreSQL' ? 'postgresql-ready.sh' : 'mysql-ready.sh');
  return ['/bin/sh', '-c', script, 'sh', directory];
}

export function databaseCheck({ ServiceLabels: Labels = {}, Spec }: TaskTemplate): Healthcheck | undefined {
  const database = checkedDatabaseOf({ Labels, TaskTemplate: Spec });
  if (database === undefined) return undefined;
  return {
    Interval: msToNanos(INTERVAL_MS),
    StartPeriod: msToNanos(UNLIMITED_START_MS),
    ...Spec.ContainerSpec?.Healthcheck,
    Retries: RETRIES,
    Test: ['CMD', ...readinessCommand(database)],
  };
}
