import { exec } from '../os/index.ts';
import { ingressError } from './errors.ts';

const LOOKUP_TIMEOUT_MS = 30_000;

export interface SystemUser {
  readonly uid: number;
  readonly gid: number;
}

/** @throws {RucheError} `ingress-user-missing` if the user does not exist, or has the privileges of root. */
export async function findSystemUser(user: string): Promise<SystemUser> {
  const { stdout: account } = await exec('getent', ['passwd', user], { timeoutMs: LOOKUP_TIMEOUT_MS });
  const [, , uid = 0, gid = 0] = account.split(':').map(Number);
  if (!(uid > 0 && gid > 0)) throw ingressError('ingress-user-missing', { user });
  return { uid, gid };
}

/** Returns the options of `setpriv` for a program that runs as this user, and can only bind low ports, unless it gets `further` capabilities. */
export function unprivileged({ uid, gid }: SystemUser, further: readonly string[] = []): readonly string[] {
  const granted = ['net_bind_service', ...further].map((name) => `+${name}`).join(',');
  const capabilities = ['inh-caps', 'ambient-caps', 'bounding-set'].map((set) => `--${set}=-all,${granted}`);
  return [`--reuid=${uid}`, `--regid=${gid}`, '--clear-groups', '--no-new-privs', ...capabilities];
}
