import { setTimeout as delay } from 'node:timers/promises';
import { formatShellArgument } from '../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { isHostPath, type Node, nameOf, parentStackOf, STACK_LABEL } from '../../model/index.ts';
import { lacksPrivilege } from '../access/privilege.ts';
import { cliError } from '../errors.ts';
import { printable, writeOutput } from '../output.ts';
import { requireStack } from '../project.ts';
import { confirm } from '../prompt.ts';
import { fetchTrash, fetchTrashedStacks } from '../volume/trash.ts';
import { removePreview } from './previews.ts';
import { describeResult, followDeployment } from './wait.ts';

/** A node removes the containers of a stack a moment after their tasks have stopped. Their volumes are in use until then. */
const IN_USE_ATTEMPTS = 30;
const IN_USE_DELAY_MS = 1_000;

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
  if (givenName === undefined && volumes && yes) throw cliError('stack-name-required');
  const name = await requireStack(givenName);
  if (parentStackOf(name) !== undefined && (await removePreview(daemon, name, yes === true))) return;
  if (volumes && (await lacksPrivilege(daemon, 'containers'))) throw cliError('stack-volumes-denied');
  if (volumes) await checkVolumeRemoval(daemon, name);
  if (volumes && !yes)
    await confirm(`This moves the volumes of ${name} on all nodes to the trash, with its variables. Continue?`);
  else if (givenName === undefined && !yes) await confirm(`Remove the stack ${name}? Its volumes and variables stay.`);
  const before = volumes && (await callApi(daemon, v1('GET /stacks/{name}', { name })));
  const exists = await runRemoval(daemon, name, false);
  if (process.exitCode === 1) return;
  // An earlier removal may have left only volumes, which the cluster does not know about.
  const deleted = volumes ? await deleteVolumes(daemon, name) : 0;
  if (!exists && deleted === 0) throw responseError({ status: 404, message: `stack ${name} not found` });
  if (volumes) await runRemoval(daemon, name, true);
  writeOutput(`The stack ${name} is removed.\n`);
  if (volumes) await printTrashAdvice(daemon, name);
  if (before?.ok) await printForeignVolumes(daemon, name, before.body.Volumes);
  for (const { Name } of await fetchApi<Array<{ Name: string }>>(daemon, `/networks?filters=${stackFilter(name)}`))
    writeOutput(`${printable(`The network ${Name} stays. When nothing uses it, run: ruche network rm ${Name}`)}\n`);
  const rest = await callApi(daemon, v1('GET /stacks/{name}', { name }));
  for (const { Name, Hostname } of rest.ok ? rest.body.Volumes : [])
    writeOutput(`${printable(`The volume ${Name} stays on ${Hostname}.`)}\n`);
  const variables = await callApi(daemon, v1('GET /stacks/{name}/variables', { name }));
  if (variables.ok && variables.body.some(({ State }) => State !== 'removed'))
    writeOutput(`Its variables stay. To list them, run: ruche env ls -p ${name}\n`);
}

async function printTrashAdvice(daemon: DaemonAddress, stack: string): Promise<void> {
  const { Snapshots, Unverified } = await fetchTrash(daemon);
  const names = [...new Set(Snapshots.flatMap(({ Stack, Volume = '' }) => (Stack === stack ? Volume : [])))].sort();
  if ((await fetchTrashedStacks(daemon)).some(({ Name }) => Name === stack))
    writeOutput(
      `It stays in the trash for seven days, unless the disk runs low. To bring it back, run: ruche restore ${stack} --from-trash\n`,
    );
  else if (names.length > 0)
    writeOutput(
      'Its data stays in the trash for seven days, unless the disk runs low. To list or restore it, run: ruche volume ls --trash\n',
    );
  // A purge deletes everything with a name, on all nodes.
  const others = [...Snapshots, ...Unverified].filter(({ Stack }) => Stack !== stack);
  const purgeable = names.filter((name) => others.every(({ Volume }) => Volume !== name));
  if (purgeable.length === 0) return;
  writeOutput(
    `${printable(`To free the space now, run: ruche volume rm --purge ${purgeable.map(formatShellArgument).join(' ')}`)}\n`,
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

/** Throws if the last step of a removal with volumes would be refused, as during a restore, so that none of it starts. */
async function checkVolumeRemoval(daemon: DaemonAddress, name: string): Promise<void> {
  const query = { 'forget-volumes': true, 'dry-run': true };
  const response = await callApi(daemon, v1('DELETE /stacks/{name}', { name, query }));
  if (!response.ok && response.status !== 404) throw responseError(response);
}

/** Returns false if there is no such stack. */
async function runRemoval(daemon: DaemonAddress, name: string, forgetsVolumes: boolean): Promise<boolean> {
  const query = { 'forget-volumes': forgetsVolumes };
  const response = await callApi(daemon, v1('DELETE /stacks/{name}', { name, query }));
  if (!response.ok && response.status === 404) return false;
  if (!response.ok) throw responseError(response);
  const { Revision } = response.body;
  // A stack without volumes is deleted at the end, so there may be no final status.
  const status = await followDeployment(daemon, name, Revision);
  if (status !== undefined && status.Revision.State !== 'succeeded') {
    writeOutput(`${describeResult(name, status).join('\n')}\n`);
    process.exitCode = 1;
  }
  return true;
}

/** Moves the volumes with the stack's label on every node to the trash, and returns their number. External ones have no such label. */
async function deleteVolumes(daemon: DaemonAddress, stack: string): Promise<number> {
  const filters = stackFilter(stack);
  const problems: string[] = [];
  let deleted = 0;
  for (const node of await fetchApi<Node[]>(daemon, '/nodes')) {
    const hostname = printable(nameOf('node', node));
    const listed = await callApi(daemon, `/volumes?node=${node.ID}&filters=${filters}`);
    if (!listed.ok) problems.push(`${hostname}: ${printable(listed.message)}`);
    // The cast follows the Engine API format.
    const { Volumes } = listed.ok ? (listed.body as { Volumes: readonly { Name: string }[] | null }) : { Volumes: [] };
    for (const { Name } of Volumes ?? []) {
      const problem = await deleteVolume(daemon, `/volumes/${encodeURIComponent(Name)}?node=${node.ID}&discard=true`);
      if (problem !== undefined) {
        problems.push(printable(`${Name} on ${hostname}: ${problem}`));
        continue;
      }
      writeOutput(`Removed the volume ${printable(Name)} on ${hostname}.\n`);
      deleted++;
    }
  }
  if (problems.length > 0) throw cliError('stack-volumes-remain', { stack, problems });
  return deleted;
}

/** Returns the reason if the volume remains. */
async function deleteVolume(daemon: DaemonAddress, path: string): Promise<string | undefined> {
  for (let attempt = 1; ; attempt++) {
    const response = await callApi(daemon, path, { method: 'DELETE' });
    // Another node may have deleted a volume of a shared driver.
    if (response.ok || response.status === 404) return undefined;
    if (response.status !== 409 || attempt === IN_USE_ATTEMPTS) return response.message;
    await delay(IN_USE_DELAY_MS);
  }
}
