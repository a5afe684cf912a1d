import { formatList } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import { commandOf, isHostPath, parentStackOf, STACK_LABEL } from '../../../model/index.ts';
import { fetchTrash, fetchTrashedStacks } from '../../backups/volume/trash.ts';
import { followDeployment, reportResult } from '../../shared/follow/wait.ts';
import { printable, writeOutput } from '../../shared/output.ts';
import { lacksPrivilege } from '../../shared/privilege.ts';
import { requireStack } from '../../shared/project/project.ts';
import { confirm } from '../../shared/prompt.ts';
import { stackCliError } from './errors.ts';
import { removePreview } from './previews.ts';

export interface RemoveFlags {
  readonly volumes?: true;
  readonly yes?: true;
}

/** Removes the named stack, or else that of the project, and waits for its tasks to stop. Only `volumes` removes the data of an ordinary stack. */
export async function removeStack(
  daemon: DaemonAddress,
  givenName: string | undefined,
  { volumes, yes }: RemoveFlags,
): Promise<void> {
  // An unset variable in a script must not delete the data of the default project, which may be in production.
  if (givenName === undefined && volumes && yes) throw stackCliError('stack-name-required');
  const name = await requireStack(givenName);
  if (parentStackOf(name) !== undefined && (await removePreview(daemon, name, yes === true))) return;
  if (volumes && (await lacksPrivilege(daemon, 'containers'))) throw stackCliError('stack-volumes-denied');
  if (volumes) await checkVolumeRemoval(daemon, name);
  if (volumes && !yes)
    await confirm(`This moves the volumes of ${name} on all nodes to the trash, with its variables. Continue?`);
  else if (givenName === undefined && !yes) await confirm(`Remove the stack ${name}? Its volumes and variables stay.`);
  const before = volumes && (await callApi(daemon, v1('GET /stacks/{name}', { name })));
  const owned = volumes
    ? (await fetchApi(daemon, v1('GET /volume-records'))).filter(({ Stack }) => Stack === name)
    : [];
  const { Revision } = await fetchApi(
    daemon,
    v1('DELETE /stacks/{name}', { name, query: { volumes: volumes === true } }),
  );
  // A stack without volumes is deleted at the end, so there may be no final status.
  const status = await followDeployment(daemon, name, Revision);
  if (status !== undefined && status.Revision.State !== 'succeeded') return reportResult(name, status, {});
  const problems = status?.VolumeProblems?.map(printable) ?? [];
  if (problems.length > 0) throw stackCliError('stack-volumes-remain', { stack: name, problems });
  await printOwnedVolumes(daemon, owned);
  writeOutput(`The stack ${name} is removed.\n`);
  if (volumes) await printTrashAdvice(daemon, name);
  if (before?.ok) await printForeignVolumes(daemon, name, before.body.Volumes);
  await printRemainder(daemon, name);
}

/** Prints whether each volume that the stack had is gone, according to its node. */
async function printOwnedVolumes(
  daemon: DaemonAddress,
  owned: ReadonlyArray<Record<'Name' | 'NodeID' | 'Hostname', string>>,
): Promise<void> {
  const volumes = owned.filter(({ Name }) => !isHostPath(Name));
  if (volumes.length === 0) return;
  const { Volumes } = await fetchApi(daemon, v1('GET /volumes'), { timeoutMs: 0 });
  for (const { Name, NodeID, Hostname } of volumes) {
    const remaining = Volumes.find((volume) => volume.Name === Name && volume.NodeID === NodeID);
    const users = remaining?.Services ?? [];
    const reason = users.length > 0 ? `it is used by ${formatList(users)}` : 'it does not belong to the stack alone';
    const line =
      remaining === undefined
        ? `Removed the volume ${Name} on ${Hostname}.`
        : `The volume ${Name} stays on ${Hostname}, because ${reason}.`;
    writeOutput(`${printable(line)}\n`);
  }
}

async function printRemainder(daemon: DaemonAddress, name: string): Promise<void> {
  for (const { Name } of await fetchApi<Array<{ Name: string }>>(daemon, `/networks?filters=${stackFilter(name)}`))
    writeOutput(
      `${printable(`The network ${Name} stays. When nothing uses it, run: ${commandOf({ Kind: 'remove-network', Name })}`)}\n`,
    );
  const rest = await callApi(daemon, v1('GET /stacks/{name}', { name }));
  for (const { Name, Hostname } of rest.ok ? rest.body.Volumes : [])
    writeOutput(`${printable(`The volume ${Name} stays on ${Hostname}.`)}\n`);
  if (rest.ok && rest.body.History.length > 1)
    writeOutput('Its secrets, configs and last revision stay with its volumes.\n');
  const variables = await callApi(daemon, v1('GET /stacks/{name}/variables', { name }));
  if (variables.ok && variables.body.some(({ State }) => State !== 'removed'))
    writeOutput(`Its variables stay. To list them, run: ${commandOf({ Kind: 'list-variables', Stack: name })}\n`);
}

async function printTrashAdvice(daemon: DaemonAddress, stack: string): Promise<void> {
  const { Snapshots, Unverified } = await fetchTrash(daemon);
  const names = [...new Set(Snapshots.flatMap(({ Stack, Volume = '' }) => (Stack === stack ? Volume : [])))].sort();
  if ((await fetchTrashedStacks(daemon)).some(({ Name }) => Name === stack))
    writeOutput(
      `It stays in the trash for seven days, unless the disk runs low. To bring it back, run: ${commandOf({ Kind: 'restore-stack', Stack: stack })}\n`,
    );
  else if (names.length > 0)
    writeOutput(
      `Its data stays in the trash for seven days, unless the disk runs low. To list or restore it, run: ${commandOf({ Kind: 'list-trash' })}\n`,
    );
  // A purge deletes everything with a name, on all nodes.
  const others = [...Snapshots, ...Unverified].filter(({ Stack }) => Stack !== stack);
  const purgeable = names.filter((name) => others.every(({ Volume }) => Volume !== name));
  if (purgeable.length === 0) return;
  writeOutput(
    `${printable(`To free the space now, run: ${commandOf({ Kind: 'purge-volumes', Volumes: purgeable })}`)}\n`,
  );
}

/** Names the volumes that a stack has used without owning them. The removal does not move those to the trash. */
async function printForeignVolumes(
  daemon: DaemonAddress,
  stack: string,
  used: ReadonlyArray<Record<'Name' | 'NodeID', string>>,
): Promise<void> {
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  for (const { Name, NodeID, Hostname, Stack } of records) {
    const wasUsed = used.some((volume) => volume.Name === Name && volume.NodeID === NodeID);
    if (!wasUsed || Stack === stack || isHostPath(Name)) continue;
    writeOutput(`${printable(`The volume ${Name} stays on ${Hostname}, because it does not belong to the stack.`)}\n`);
  }
}

function stackFilter(stack: string): string {
  return encodeURIComponent(JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] }));
}

/** Throws before the prompt if a removal with volumes would be refused, as during a restore. */
async function checkVolumeRemoval(daemon: DaemonAddress, name: string): Promise<void> {
  // A manager without operations would remove the stack and leave its volumes.
  await fetchApi(daemon, v1('GET /operations'));
  const query = { volumes: true, 'dry-run': true };
  await fetchApi(daemon, v1('DELETE /stacks/{name}', { name, query }));
}
