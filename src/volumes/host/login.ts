/** Tries a login to the database server in a container. */
import type { LoginAttempt, LoginResult } from '../../model/index.ts';
import { readScript } from '../../os/index.ts';
import { resultOf } from '../streams.ts';
import type { HostEngines } from './directories.ts';
import { requireRunning } from './dump.ts';

const EXIT_REJECTED = 3;

export async function tryLogin(
  engines: HostEngines,
  containerId: string,
  { server, directory, user, password }: LoginAttempt,
  signal: AbortSignal,
): Promise<LoginResult> {
  const { Id } = await requireRunning(engines, containerId, signal);
  const Cmd = ['/bin/sh', '-c', readScript('database-login.sh'), 'sh', server, directory];
  // The arguments of an exec would show the password in the engine's events.
  async function* input() {
    yield Buffer.from(`${user}\n${password}`);
  }
  const code = await resultOf(engines.volumes.exec(Id, { Cmd }, signal, input()));
  if (code === 0) return 'accepted';
  return code === EXIT_REJECTED ? 'rejected' : 'unknown';
}
