import type { HostConfig } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';
import type { ContainerRecord } from './record.ts';

const POLICIES = ['no', 'always', 'unless-stopped', 'on-failure'];

/** Returns the name of a container's restart policy, which is `no` by default. */
export function restartPolicyName(config: HostConfig | undefined): string {
  return config?.RestartPolicy?.Name || 'no';
}

/** Throws if the policy is unknown, has an invalid retry count, or is combined with `--rm`. */
export function validateRestartPolicy(config: HostConfig): void {
  const name = restartPolicyName(config);
  const retries = Number(config.RestartPolicy?.MaximumRetryCount ?? 0);
  const reject = (reason: string): never => {
    throw embeddedError('container-restart-policy-invalid', { reason });
  };
  if (!POLICIES.includes(name)) reject(`unknown policy '${name}'; use one of ${POLICIES.join(', ')}`);
  if (retries < 0) reject('maximum retry count cannot be negative');
  if (retries > 0 && name !== 'on-failure') reject("maximum retry count can only be used with 'on-failure'");
  if (config.AutoRemove === true && name !== 'no') throw embeddedError('container-auto-remove-restarts');
}

/** Reports whether a container is not running and its restart policy will start it again. */
export function isRestarting(
  record: Pick<ContainerRecord, 'create' | 'state' | 'restartCount' | 'isStopped'>,
): boolean {
  const { create, state, restartCount = 0, isStopped } = record;
  const name = restartPolicyName(create.HostConfig);
  if (name === 'no' || isStopped) return false;
  const retries = Number(create.HostConfig?.RestartPolicy?.MaximumRetryCount) || Number.POSITIVE_INFINITY;
  if (state.kind === 'exited') return name !== 'on-failure' || (state.exitCode !== 0 && restartCount < retries);
  // A restart is counted when it begins. If the daemon is killed during it, the container is recovered as `created`.
  return (state.kind === 'starting' || state.kind === 'created') && restartCount > 0 && restartCount <= retries;
}
