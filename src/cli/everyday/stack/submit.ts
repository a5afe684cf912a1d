import type { Command } from 'commander';
import { messageOf, RucheError } from '../../../base/index.ts';
import { type DaemonAddress, describeCluster, fetchApi } from '../../../client/index.ts';
import {
  type CloneInfo,
  commandOf,
  describeOmission,
  type Omission,
  type Plan,
  type PlanQuery,
  planObstacle,
  planRisks,
  quoteCommand,
  type StackChange,
  stackChangeRequest,
  type VolumeOperationInfo,
  withAccepted,
  withOmissions,
  withoutRehearsal,
} from '../../../contract/index.ts';
import { describeVolumes } from '../../../model/index.ts';
import type { ConnectionOptions } from '../../shared/connection.ts';
import { cliError } from '../../shared/errors.ts';
import { deploymentReader, followVolumeSteps } from '../../shared/follow/operation.ts';
import { reportResult, reportUndoneJobs, screenOf, watchDeployment } from '../../shared/follow/wait.ts';
import { waitForProxies } from '../../shared/ingress-status.ts';
import { detachOnInterrupt } from '../../shared/interrupt.ts';
import { parseSeconds } from '../../shared/options.ts';
import { printable, printJson, terminalText, writeError } from '../../shared/output.ts';
import { commandDurationMs, confirm } from '../../shared/prompt.ts';
import { stackCliError } from './errors.ts';
import { formatPlan, type LocalNotes } from './format-plan.ts';
import { enablesIngress } from './ingress-offer.ts';
import { acceptOption, confirmOmissions, refuseEmptyRollback, unaccepted } from './omissions.ts';
import { confirmUnrehearsed, rehearse } from './rehearse.ts';

/** A manager waits up to 45 seconds for registries, and up to 10 each for its forecast and for the nodes. */
const REQUEST_TIMEOUT_MS = 90_000;
/** After this time, the command says what a request is waiting for. */
const SLOW_REQUEST_MS = 3_000;

export interface SubmitFlags extends ConnectionOptions {
  readonly yes?: true;
  readonly accept?: readonly string[];
  readonly dryRun?: true;
  readonly detach?: true;
  readonly showValues?: true;
  readonly verbose?: true;
  readonly timeout?: string;
  readonly acceptStatus?: string;
  readonly json?: true;
}

interface LocalFindings extends LocalNotes {
  /** Sentences about data that is at risk. */
  readonly risks?: readonly string[];
  /** Other reasons to ask first, in the form of `planRisks`. */
  readonly questions?: readonly string[];
}

type Request = StackChange & {
  /** Returns the notes about the Compose files that belong in this plan, and further risks that need confirmation. */
  readonly notesFor?: (plan: Plan) => LocalFindings;
  /** Returns what only the checkout shows to be missing. It gets no plan if the manager has refused the request. */
  readonly omissionsFor?: (plan: Plan | undefined) => Omission[];
  /** Adds further steps to the plan, such as enabling the ingress. */
  readonly amend?: (plan: Plan) => Promise<Plan>;
  /** The user has already asked for this change, so only a risk leads to a prompt, even on a terminal. */
  readonly isAgreed?: true;
  /** Runs once the plan is confirmed. */
  readonly beforeApply?: (plan: Plan) => Promise<void>;
};

export function withSubmitOptions(command: Command): Command {
  return command
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('--verbose', 'Show every note, every field of new services, and all output of builds')
    .option('--show-values', 'Show the values of variables and driver options in the plan')
    .option('-y, --yes', 'Apply the plan without a prompt')
    .addOption(acceptOption())
    .option('-d, --detach', 'Return as soon as the deployment has started')
    .option('--timeout <duration>', 'Fail after this long without progress (default: 10m)')
    .option('--accept-status <code>', 'Let a site that worked before respond with this HTTP status, such as 404')
    .option('--json', 'Print the plan and the result as JSON, and everything else to stderr');
}

export function isVerbose({ verbose, showValues }: SubmitFlags): boolean {
  return verbose === true || showValues === true;
}

/** Returns the fields of a request that decide when its deployment fails. */
export function failureFields(flags: SubmitFlags) {
  return { ...timeoutField(flags), ...acceptedStatusField(flags) };
}

function acceptedStatusField({ acceptStatus }: SubmitFlags): { readonly AcceptedStatus?: number } {
  if (acceptStatus === undefined) return {};
  if (!/^[45]\d\d$/.test(acceptStatus)) throw stackCliError('accepted-status-invalid', { value: acceptStatus });
  return { AcceptedStatus: Number(acceptStatus) };
}

function timeoutField({ timeout }: SubmitFlags): { readonly TimeoutSeconds?: number } {
  if (timeout === undefined) return {};
  const seconds = parseSeconds('--timeout', timeout);
  if (seconds <= 0) throw cliError('duration-flag-invalid', { option: '--timeout', value: timeout });
  return { TimeoutSeconds: seconds };
}

/**
 * Shows the plan of a request, applies exactly that plan, and waits for the deployment. The exit status is 1 unless the
 * new revision runs in the end.
 */
export async function planAndApply(daemon: DaemonAddress, change: Request, flags: SubmitFlags): Promise<void> {
  const request = withAccepted(change, flags.accept);
  const { name } = request;
  const print = (...lines: readonly string[]) => screenOf(flags).write(terminalText(`${lines.join('\n')}\n`));
  let Rehearsal: CloneInfo | undefined;
  const finish = (result: object) => (flags.json ? printJson({ ...result, Rehearsal }) : undefined);
  const planned = await fetchPlan(daemon, request, flags);
  const { risks = [], questions = [], ...notes } = request.notesFor?.(planned) ?? {};
  const warnings = [...questions.map((question) => `This plan ${question}.`), ...(notes.warnings ?? [])];
  const plan = withRisks((await request.amend?.(planned)) ?? planned, risks);
  print(...formatPlan(plan, { ...notes, warnings, cluster: describeCluster(daemon), isVerbose: isVerbose(flags) }));
  const hasWork = !plan.Unchanged || plan.Objects.length > 0;
  if (flags.dryRun && hasWork) Rehearsal = await rehearse(daemon, request, plan, print);
  if (Rehearsal !== undefined && Rehearsal.State !== 'passed') process.exitCode = 1;
  if (flags.dryRun && hasWork) print('This was a dry run, so nothing was changed.');
  if (!flags.dryRun) refuseEmptyRollback(request, plan);
  if (!flags.dryRun && !hasWork) await reportUndoneJobs(daemon, name, flags);
  if (flags.dryRun || !hasWork) return finish(plan);

  // The API would refuse the plan too, but only after the prompt and the uploads.
  const obstacle = planObstacle(plan);
  if (obstacle !== undefined) throw stackCliError('stack-plan-refused', { obstacle: printable(obstacle) });
  const ingressSteps = enablesIngress(plan) ? ['enables the ingress'] : [];
  const reasons = [...planRisks(plan), ...questions, ...ingressSteps];
  const answers = await confirmOmissions(plan, flags.yes ? [] : reasons);
  if (!flags.yes && (reasons.length > 0 || !request.isAgreed)) await confirmPlan(reasons);
  Rehearsal = await rehearse(daemon, request, plan, print);
  if (Rehearsal?.State === 'failed' || Rehearsal?.State === 'canceled') {
    process.exitCode = 1;
    return finish(plan);
  }
  if (Rehearsal?.State === 'inconclusive' && !flags.yes) await confirmUnrehearsed();
  await request.beforeApply?.(plan);
  await apply(daemon, withoutRehearsal(withAccepted(request, answers)), plan);
  finish({ ...plan, Deployment: await follow(daemon, request, plan, flags, print) });
}

/** Returns the manager's plan with the omissions of the checkout. If the manager refuses, they are printed before its error. */
async function fetchPlan(daemon: DaemonAddress, request: Request, flags: SubmitFlags): Promise<Plan> {
  const omissionsFor = (plan: Plan | undefined) => unaccepted(request.omissionsFor?.(plan) ?? [], flags.accept);
  try {
    const plan = await send(daemon, request, { 'dry-run': true, 'show-values': flags.showValues === true });
    return withOmissions(plan, omissionsFor(plan));
  } catch (error) {
    const isRefused = error instanceof RucheError && error.code === 'daemon-rejected' && error.params.status === 409;
    for (const omission of isRefused ? omissionsFor(undefined) : [])
      writeError(`Warning: ${printable(describeOmission(omission))}\n`);
    throw error;
  }
}

/** Waits for a plan that has been applied. Returns the result of its deployment, unless there is none to wait for. */
async function follow(
  daemon: DaemonAddress,
  request: Request,
  plan: Plan,
  flags: SubmitFlags,
  print: (...lines: readonly string[]) => void,
) {
  const { name } = request;
  if (enablesIngress(plan)) {
    print('', 'Enabling the ingress.');
    await waitForProxies(daemon).catch((cause: unknown) => {
      throw stackCliError('stack-ingress-failed', { name, reason: messageOf(cause) });
    });
  }
  if (plan.Unchanged) {
    print(`The labels are updated. Revision ${plan.Revision} is still running.`);
    return undefined;
  }
  print(`Deploying revision ${plan.Revision} of ${name}.`);
  if (flags.detach) {
    print(`To follow it, run: ${commandOf({ Kind: 'follow-deployment', Stack: name })}`);
    return undefined;
  }
  const isRestoring = request.action === 'deploy' && request.body.WithData === true;
  if (isRestoring || plan.DataMoves?.length) {
    const report = ({ Volumes, Target }: VolumeOperationInfo) =>
      print(`${isRestoring ? 'Restored' : 'Moved'} ${describeVolumes(Volumes)} to ${Target}.`);
    const read = deploymentReader(daemon, name, plan.Revision);
    await followVolumeSteps(daemon, read, isRestoring ? 'restore' : 'move', report, print);
  }
  const status = await watchDeployment(daemon, name, plan.Revision, flags);
  reportResult(name, status, flags, commandDurationMs());
  return status;
}

/** Adds the changes to untracked files, which only the client can find. */
function withRisks(plan: Plan, risks: readonly string[]): Plan {
  const details = risks.map((Message) => ({ Code: 'file-untracked', Subject: plan.Stack, Message }));
  return {
    ...plan,
    DataWarnings: [...plan.DataWarnings, ...risks],
    ...(plan.WarningDetails && { WarningDetails: [...plan.WarningDetails, ...details] }),
  };
}

/** A script needs no `--yes` for a routine release, but it does for a plan that a person should have seen. */
async function confirmPlan(risks: readonly string[]): Promise<void> {
  if (process.stdin.isTTY) return confirm('Apply this plan?');
  if (risks.length > 0) throw stackCliError('stack-plan-unconfirmed', { risks: printable(risks.join(' and ')) });
}

async function apply(daemon: DaemonAddress, request: Request, plan: Plan): Promise<void> {
  const { name } = request;
  const advice = `The deployment may have started. To find out, run ${quoteCommand({ Kind: 'list-revisions', Stack: name })}.`;
  const stopListening = detachOnInterrupt(() => advice);
  try {
    await send(daemon, request, { plan: plan.Fingerprint }, enablesIngress(plan) || undefined);
  } catch (cause) {
    const isUnanswered = cause instanceof RucheError && cause.code === 'daemon-unreachable';
    throw isUnanswered ? stackCliError('stack-submission-unknown', { name, cause: cause.cause }) : cause;
  } finally {
    stopListening();
  }
}

async function send(
  daemon: DaemonAddress,
  change: StackChange,
  query: PlanQuery,
  withIngress?: boolean,
): Promise<Plan> {
  const isDeploy = change.action === 'deploy';
  const waiting = isDeploy
    ? 'Waiting for the manager, which is checking the images and the nodes.'
    : 'Waiting for the manager.';
  const notice = setTimeout(() => writeError(`${waiting}\n`), SLOW_REQUEST_MS);
  const isRepeatable = query['dry-run'] === true;
  const options = { isRepeatable, timeoutMs: REQUEST_TIMEOUT_MS };
  try {
    return await fetchApi(daemon, stackChangeRequest(change, query, withIngress), options);
  } finally {
    clearTimeout(notice);
  }
}
