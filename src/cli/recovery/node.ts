import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { demoteNode } from '../../provision/index.ts';
import { detachOnInterrupt } from '../interrupt.ts';
import { printNote, printPlain } from '../output.ts';
import { confirm } from '../prompt.ts';
import { volumeCliError } from '../volume/errors.ts';
import { followRecovery, printRecoveryPlan } from './follow.ts';

/** Removes a node that is down, and waits until its volumes are restored on others. */
export async function recoverNode(
  daemon: DaemonAddress,
  name: string,
  { yes }: { readonly yes: true | undefined },
): Promise<void> {
  const request = (DryRun: boolean) =>
    fetchApi(daemon, v1('POST /nodes/{id}/recovery', { id: name, body: { DryRun } }), { timeoutMs: 0 });
  printRecoveryPlan(`Plan: remove ${name}, and restore its data on other nodes`, await request(true));
  if (!yes) await confirm(`The services lose what they wrote on ${name} after these backups. Continue?`);
  await demoteNode(daemon, name);
  const { Services } = await request(false);
  printPlain(`Removed ${name}.`);
  const stopDetaching = detachOnInterrupt(() => 'The recovery continues. To see its progress, run: ruche status');
  const problems = await followRecovery(daemon, printNote, Services).finally(stopDetaching);
  if (problems.length > 0) throw volumeCliError('recovery-incomplete', { problems });
  printPlain('The data is restored, and the services that depend on it are running.');
}
