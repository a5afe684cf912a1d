/** Tries a release on a clone before it is deployed. */
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import {
  type CloneInfo,
  describeCloneData,
  describeCloneResults,
  describeOutcome,
  type Plan,
  type StackChange,
  v1,
} from '../../../contract/index.ts';
import { CLONE_START_OPTIONS, CloneSession } from '../../shared/clone.ts';
import { printable } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { stackCliError } from './errors.ts';

/** Returns the clone when it has ended, or `undefined` if the change requests no rehearsal, or has nothing to rehearse. */
export async function rehearse(
  daemon: DaemonAddress,
  change: StackChange,
  { Fingerprint: plan }: Plan,
  print: (...lines: readonly string[]) => void,
): Promise<CloneInfo | undefined> {
  if (change.action !== 'deploy' || change.body.Rehearse === undefined) return undefined;
  const { name, body } = change;
  const request = v1('POST /stacks/{name}/rehearse', { name, query: { plan, lease: true }, body });
  const { Clone: started } = await fetchApi(daemon, request, CLONE_START_OPTIONS);
  if (started === undefined) {
    if (body.Rehearse === 'always') print('The release starts no task, so there is nothing to rehearse.');
    return undefined;
  }
  await using session = new CloneSession(daemon, started);
  if (started.EndedAt === undefined)
    print('Rehearsing on a sealed copy of the data:', ...describeCloneData(started).map(printable));
  const clone = await session.follow();
  print(...[...describeCloneResults(clone), describeOutcome(clone)].map(printable));
  if (clone.State === 'failed')
    print(`${name} is unchanged. A clone reaches nothing outside; if that is the cause, deploy with --no-rehearse.`);
  if (clone.State === 'canceled') print('Run the command again, or deploy with --no-rehearse.');
  return clone;
}

/** Prompts for confirmation to deploy a release that could not be rehearsed. */
export async function confirmUnrehearsed(): Promise<void> {
  if (!process.stdin.isTTY) throw stackCliError('stack-plan-unconfirmed', { risks: 'is not rehearsed' });
  await confirm('Deploy it without a rehearsal?');
}
