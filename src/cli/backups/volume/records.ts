import { fetchApi } from '../../../client/index.ts';
import { type VolumeResetRequest, v1 } from '../../../contract/index.ts';
import { commandOf } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { printJson, printPlain } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { usageError } from '../../shared/volumes/errors.ts';

interface DiscardFlags extends ConnectionOptions {
  readonly node?: string;
  readonly to?: string;
  readonly purge?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

/** Prints the records with these names, or all of them, as JSON. */
export async function inspectVolumes(names: readonly string[], flags: ConnectionOptions): Promise<void> {
  const records = await fetchApi(await resolveDaemon(flags), v1('GET /volume-records'));
  const unknown = names.find((name) => !records.some(({ Name }) => Name === name));
  if (unknown !== undefined)
    throw usageError(
      `the cluster has no record of a volume named ${unknown}; see: ${commandOf({ Kind: 'list-volumes' })}`,
    );
  printJson(records.filter(({ Name }) => names.length === 0 || names.includes(Name)));
}

/** Plans the removal or the reset of all volumes, and asks once before it changes any of them. */
export async function discardVolumes(
  action: 'remove' | 'reset',
  names: readonly string[],
  flags: DiscardFlags,
): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const submit = (volume: Pick<VolumeResetRequest, 'Name' | 'Plan'>) => {
    const body = { ...volume, Node: flags.node };
    const request =
      action === 'remove'
        ? v1('POST /volume-records/remove', { body: { ...body, ...(flags.purge && { Purge: true }) } })
        : v1('POST /volume-records/reset', { body: { ...body, To: flags.to } });
    return fetchApi(daemon, request, { timeoutMs: 0 });
  };
  const plans = await Array.fromAsync(new Set(names), async (Name) => ({ Name, ...(await submit({ Name })) }));
  printPlain(...plans.flatMap(({ Steps }) => Steps));
  if (flags.dryRun) return;
  if (!flags.yes) await confirm('Continue?');
  const result = action === 'remove' ? 'Removed' : 'Reset';
  for (const { Name, Fingerprint } of plans) {
    await submit({ Name, Plan: Fingerprint });
    printPlain(`${flags.purge ? 'Purged' : result} ${Name}.`);
  }
}
