import { COMMAND } from '../../../model/index.ts';
import type { HostConfig } from '../../interface/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { resolveResources } from '../spec/resources.ts';
import { isZeroValue, rejectField } from '../spec/unsupported.ts';
import type { Container } from './container.ts';
import { isTaskContainer } from './record.ts';
import { isRestarting, restartPolicyName, validateRestartPolicy } from './restart-policy.ts';
import { runtimeOf } from './runtime-choice.ts';

const updatableFields: ReadonlySet<string> = new Set<keyof HostConfig>([
  'CpuPeriod',
  'CpuQuota',
  'CpuShares',
  'CpusetCpus',
  'CpusetMems',
  'Memory',
  'MemoryReservation',
  'MemorySwap',
  'NanoCpus',
  'PidsLimit',
  'RestartPolicy',
]);

/** Returns `config` with the fields that `update` sets. A zero value changes nothing, but it removes the PID limit. */
function applyUpdate(config: HostConfig, update: HostConfig): HostConfig {
  const changes = Object.entries(update).filter(([field, value]) => field === 'PidsLimit' || !isZeroValue(value));
  for (const [field, value] of changes) if (!updatableFields.has(field)) rejectField(`HostConfig.${field}`, value);
  return { ...config, ...Object.fromEntries(changes) };
}

/**
 * Changes a container's resource limits and restart policy, as `docker update` does. The limits of a running container
 * change immediately.
 *
 * @throws {RucheError} If a value is invalid or the kernel rejects it. The container's configuration is then unchanged.
 */
export function updateContainer(context: EngineContext, container: Container, update: HostConfig): Promise<void> {
  return container.lock.run(async () => {
    const { record } = container;
    if (container.isBeingRemoved) throw embeddedError('container-being-removed', { id: record.id });
    const HostConfig = applyUpdate(record.create.HostConfig ?? {}, update);
    validateRestartPolicy(HostConfig);
    if (isTaskContainer(record) && restartPolicyName(HostConfig) !== 'no')
      throw embeddedError('container-restart-policy-invalid', {
        reason: `the service restarts its tasks; use ${COMMAND.dockerServiceUpdate} --restart-condition`,
      });
    const { memory, cpu, pids = { limit: -1 } } = resolveResources(HostConfig, context.host);
    if (container.isRunning) await runtimeOf(context, record).update(record.id, { memory, cpu, pids });
    // A new policy does not start a container that has already stopped.
    const isStopped = container.isRunning ? record.isStopped === true : !isRestarting(record);
    await container.amend({ create: { ...record.create, HostConfig }, isStopped });
    context.events.emit(container.record, 'update');
  });
}
