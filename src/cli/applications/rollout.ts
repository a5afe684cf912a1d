import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { formatBytes, formatMs } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RolloutStatus, v1, type WorkloadUsage } from '../../contract/index.ts';
import { commandOf } from '../../model/index.ts';
import { type Change, readProgress, readRollout } from '../everyday/service/wait.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { alignColumns, paint, print, printable, printJson } from '../shared/output.ts';
import { POLL_MS } from '../shared/polling.ts';

type Version = RolloutStatus['Current'];
type Decision = 'promote' | 'abort';

export function registerRollout(program: Command): void {
  const rollout = program.command('rollout').description('Inspect an update, decide on its canary, or force it');
  withConnection(rollout.command('status'))
    .description('Show the new and the previous version of a service side by side')
    .argument('<service>')
    .option('--json', 'Print the status as JSON')
    .action(async (service: string, options: ConnectionOptions & { readonly json?: true }) => {
      const daemon = await resolveDaemon(options);
      const status = await fetchApi(daemon, v1('GET /services/{id}/rollout', { id: service }));
      if (options.json) return printJson(status);
      const usage = v1('GET /services/{id}/usage', { id: status.ServiceID, query: { window: 60 } });
      print(formatRollout(status, await fetchApi(daemon, usage)));
    });
  withConnection(rollout.command('force'))
    .description(
      'Continue an update or a drain that waits for ruche.max-unavailable or a stopped daemon. This can interrupt the service',
    )
    .argument('<service>')
    .action(async (service: string, options: ConnectionOptions) => {
      const daemon = await resolveDaemon(options);
      const { ServiceID, ServiceName, Version } = await fetchApi(
        daemon,
        v1('GET /services/{id}/rollout', { id: service }),
      );
      const request = v1('POST /services/{id}/rollout/force', { id: ServiceID, query: { version: Version } });
      await fetchApi(daemon, request);
      print(`The blocked operations of ${printable(ServiceName)} no longer wait.`);
    });
  const descriptions: Record<Decision, string> = {
    promote: 'Update the remaining replicas. Exits with 1 unless all of them are then ready with the new version',
    abort: 'Return the canary to the previous version. Exits with 1 unless all replicas are then ready with it',
  };
  for (const decision of ['promote', 'abort'] as const)
    withConnection(rollout.command(decision === 'abort' ? 'cancel' : decision))
      .description(descriptions[decision])
      .argument('<service>')
      .option('-d, --detach', 'Do not wait until the tasks have been replaced')
      .action(async (service: string, options: ConnectionOptions & { readonly detach?: true }) => {
        const daemon = await resolveDaemon(options);
        const { ServiceID, Version } = await fetchApi(daemon, v1('GET /services/{id}/rollout', { id: service }));
        const request = v1(`POST /services/{id}/rollout/${decision}`, { id: ServiceID, query: { version: Version } });
        const status = await fetchApi(daemon, request);
        print(`${decision === 'promote' ? 'Promoted' : 'Canceled'} the canary of ${printable(status.ServiceName)}.`);
        const change = { kind: decision === 'promote' ? 'update' : 'rollback', started: status } as const;
        if (!options.detach && !(await followRollout(daemon, change))) process.exitCode = 1;
      });
}

/** Prints the progress until the rollout ends. Returns whether it has succeeded. */
export async function followRollout(daemon: DaemonAddress, change: Change): Promise<boolean> {
  const { ServiceID, ServiceName } = change.started;
  let lastLine = '';
  for (;;) {
    const { State, Message = '' } = await readProgress(daemon, change);
    if (State === 'failed') {
      print(paint('red', printable(`${Message}; run: ${commandOf({ Kind: 'explain', Service: ServiceName })}`)));
      return false;
    }
    const { Rollout, Current, Previous } = await readRollout(daemon, ServiceID);
    if (State === 'succeeded') {
      // There is no status if the leader has found nothing to replace.
      if (Rollout !== undefined) print(paint('green', printable(Rollout.Message)));
      return true;
    }
    const wait = Message === '' ? '' : ` (${Message})`;
    const line = `${Current.Ready} ready with ${Current.Image}, ${Previous?.Tasks ?? 0} left to replace${wait}`;
    if (line !== lastLine) print(printable(line));
    lastLine = line;
    await sleep(POLL_MS);
  }
}

function formatRollout(status: RolloutStatus, usage: WorkloadUsage): string {
  const { ServiceName, Rollout, PromotesAt, Current, Previous } = status;
  const hasCanary = Rollout?.Canary !== undefined;
  const headline = `${ServiceName}: ${Rollout?.Message ?? 'no update is in progress'}`;
  const rows = [
    ['VERSION', 'IMAGE', 'READY', 'FAILURES', 'CPU PER TASK', 'MEMORY PER TASK'],
    formatVersion(hasCanary ? 'canary' : 'current', Current, usage),
    ...(Previous === undefined ? [] : [formatVersion(hasCanary ? 'stable' : 'previous', Previous, usage)]),
  ];
  const notes = usage.Missing.map(({ ID, Error: error }) => `The usage of node ${ID} is missing: ${error}`);
  if (PromotesAt !== undefined) {
    const remainingSeconds = Math.max(0, Math.round((Date.parse(PromotesAt) - Date.now()) / 1000));
    notes.push(`The canary is promoted in ${formatMs(remainingSeconds * 1000)}, unless one of its tasks fails.`);
  }
  if (hasCanary)
    notes.push(`To return to the stable version, run: ${commandOf({ Kind: 'cancel-canary', Service: ServiceName })}`);
  const sections = [[printable(headline)], alignColumns(rows), notes.map(printable)];
  return sections.flatMap((lines) => (lines.length === 0 ? [] : [lines.join('\n')])).join('\n\n');
}

function formatVersion(name: string, version: Version, usage: WorkloadUsage): readonly string[] {
  const running = new Set(version.RunningTaskIDs);
  const samples = usage.Tasks.filter(({ ID }) => running.has(ID)).map(({ Sample }) => Sample);
  const mean = (field: 'NanoCPUs' | 'MemoryBytes') =>
    samples.reduce((total, sample) => total + sample[field], 0) / samples.length;
  const figures =
    samples.length === 0 ? ['-', '-'] : [`${(mean('NanoCPUs') / 1e7).toFixed(1)}%`, formatBytes(mean('MemoryBytes'))];
  return [name, version.Image, `${version.Ready}/${version.Tasks}`, String(version.Failures), ...figures];
}
