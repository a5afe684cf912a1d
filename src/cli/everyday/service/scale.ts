import type { Command } from 'commander';
import { plural } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { describeSplitRisk } from '../../../contract/index.ts';
import type { Service } from '../../../model/index.ts';
import { resolveDaemon } from '../../shared/connection.ts';
import { detachOnInterrupt } from '../../shared/interrupt.ts';
import { pickServices, readInventory } from '../../shared/inventory.ts';
import { parseSeconds } from '../../shared/options.ts';
import { printNote, printPlain } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { everydayCliError } from '../errors.ts';
import { type Change, type ChangeFlags, readRollout, waitForChange, withChangeOptions } from './wait.ts';

export function registerScale(program: Command): void {
  withChangeOptions(program.command('scale <service=count...>'))
    .summary('Set the number of replicas of services')
    .description('Set the number of replicas of services, and wait until they are ready')
    .option('-y, --yes', 'Do not prompt before adding replicas to a service with data')
    .action(scale);
}

async function scale(words: readonly string[], flags: ChangeFlags & { readonly yes?: true }): Promise<void> {
  const timeoutSeconds = parseSeconds('--timeout', flags.timeout);
  const counts = new Map(words.map(parseCount));
  const daemon = await resolveDaemon(flags);
  const inventory = await readInventory(daemon, ['service']);
  const named = [...counts].flatMap(([name, count]) =>
    pickServices(inventory, [name]).map((service) => ({ ...service, count })),
  );
  const targets = [...new Map(named.map((target) => [target.ID, target])).values()];
  const unscalable = targets.find(({ Mode }) => Mode !== 'replicated');
  if (unscalable !== undefined)
    throw everydayCliError('scale-mode-invalid', { name: unscalable.Name, mode: unscalable.Mode });
  const risks = targets.flatMap((target) => describeSplitRisk(target, target.count) ?? []);
  for (const risk of risks) printNote(`Warning: ${risk}`);
  if (risks.length > 0 && !flags.yes) await confirm('Scale anyway?');

  // The services are independent, so no request waits for another.
  const results = await Promise.allSettled(
    targets.map(async ({ ID, count }): Promise<Change> => {
      await setReplicas(daemon, ID, count);
      return { kind: 'scale', started: await readRollout(daemon, ID) };
    }),
  );
  for (const { Name, count } of targets.filter((_target, at) => results[at]?.status === 'fulfilled'))
    printPlain(`Scaling ${Name} to ${plural(count, 'replica')}.`);
  const changes = results.map((result) => {
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
  if (targets.some(({ Stack, Autoscaled }) => Stack !== undefined && !Autoscaled))
    printNote('To keep the count after the next deployment, set deploy.replicas in the Compose file.');
  if (flags.detach) return;
  const stopListening = detachOnInterrupt(() => 'Detached. The cluster continues to scale.');
  for (const change of changes) await waitForChange(daemon, change, timeoutSeconds);
  stopListening();
}

function parseCount(text: string): [name: string, count: number] {
  const [, name, count] = /^([^=]+)=(\d{1,9})$/.exec(text) ?? [];
  if (name === undefined) throw everydayCliError('scale-argument-invalid', { text });
  return [name, Number(count)];
}

async function setReplicas(daemon: DaemonAddress, id: string, Replicas: number): Promise<void> {
  const { Spec, Version } = await fetchApi<Service>(daemon, `/services/${id}`);
  const body = { ...Spec, Mode: { Replicated: { Replicas } } };
  const path = `/services/${id}/update?version=${Version.Index}`;
  const { Warnings } = await fetchApi<{ Warnings: string[] | null }>(daemon, path, { body });
  for (const warning of Warnings ?? []) printNote(`Warning: ${warning}`);
}
