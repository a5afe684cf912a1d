import type { Command } from 'commander';
import { formatList } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import { type ServiceSummary, v1 } from '../../contract/index.ts';
import { resolveDaemon } from '../connection.ts';
import { cliError } from '../errors.ts';
import { detachOnInterrupt } from '../interrupt.ts';
import { pickServices, readInventory } from '../inventory.ts';
import { parseSeconds } from '../options.ts';
import { printable, printNote, printPlain } from '../output.ts';
import { requireStack } from '../project.ts';
import { confirm } from '../prompt.ts';
import { type ChangeFlags, readRollout, waitForChange, withChangeOptions } from './wait.ts';

export function registerRestart(program: Command): void {
  withChangeOptions(program.command('restart [services...]'))
    .summary('Restart services')
    .description("Replace the tasks of services (default: the project's), and keep their images and settings")
    .option('-y, --yes', 'Do not prompt before restarting a whole stack')
    .action(restart);
}

const isRestartable = ({ Mode, DesiredTasks }: ServiceSummary) => !Mode.endsWith('job') && DesiredTasks > 0;
const formatNames = (services: readonly ServiceSummary[]) => printable(formatList(services.map(({ Name }) => Name)));

/** Restarts one service at a time, so that a failure spares the others. */
async function restart(names: readonly string[], flags: ChangeFlags & { readonly yes?: true }): Promise<void> {
  const timeoutSeconds = parseSeconds('--timeout', flags.timeout);
  const stack = names.length > 0 ? undefined : await requireStack(flags.stack, 'a service');
  const daemon = await resolveDaemon(flags);
  const selected = pickServices(await readInventory(daemon, ['service']), names, stack);
  const remaining = selected.filter(isRestartable);
  const skipped = selected.filter((service) => !isRestartable(service));
  if (remaining.length === 0 || (stack === undefined && skipped.length > 0))
    throw cliError('restart-without-replicas', { names: formatNames(skipped) });
  if (stack !== undefined && !flags.yes) await confirm(`Restart ${formatNames(remaining)}?`);

  const describeRest = () => (remaining.length === 0 ? '' : `Not restarted: ${formatNames(remaining)}`);
  const stopListening = detachOnInterrupt(() => `Detached. The current restart continues. ${describeRest()}`);
  try {
    for (let service = remaining.shift(); service !== undefined; service = remaining.shift()) {
      const { Version } = await readRollout(daemon, service.ID);
      const request = v1('POST /services/{id}/restart', { id: service.ID, query: { version: Version } });
      const started = await fetchApi(daemon, request);
      printPlain(`Restarting ${service.Name}.`);
      if (!flags.detach) await waitForChange(daemon, { kind: 'update', started }, timeoutSeconds);
    }
  } finally {
    stopListening();
    if (remaining.length > 0) printNote(describeRest());
  }
}
