import { type Instant, Semaphore } from '../../../base/index.ts';
import { type Plan, type PlanQuery, planObstacle } from '../../../contract/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import {
  type Caller,
  enforceOmissions,
  examineServices,
  findingsAbout,
  findRehearsal,
  hasStartRequirements,
  type PlanInputs,
  type PlanRequest,
  planBaselineExamination,
  planDeployment,
  visibleView,
} from '../../../control/index.ts';
import { advise, parentStackOf } from '../../../model/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { jobOf } from '../../access/identity.ts';
import { authorizeNetworks, authorizeProposedRevision } from '../../access/stack-rules.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import { checkDeployedCertificates } from '../../manager/route-certificates.ts';
import type { ApiPorts } from '../../ports.ts';
import { checkBaseRevision, untrackedRollbackDeletions } from './checkout.ts';
import { planDataMoves } from './data-moves.ts';
import { checkDataRollback } from './data-rollback.ts';
import { checkPlannedLogins, findPlannedPasswords } from './database-logins.ts';
import { examineDatabases } from './databases.ts';
import { type FitChecker, fitChecker } from './fit.ts';
import { describePlan, fingerprintOf, withFindings } from './plan.ts';
import { planPreviewData } from './preview-data.ts';
import { checkProjectFiles, type FilePolicy } from './project-files.ts';

export interface SubmitRequest {
  readonly request: PlanRequest;
  /** What the handler has gathered from the request, the registries and the nodes. */
  readonly inputs?: Pick<PlanInputs, 'volumes' | 'localNode' | 'hosts' | 'findings' | 'acceptedStatus' | 'volumeSteps'>;
  readonly timeoutSeconds?: number | undefined;
  /** Examines the running release, so that the new one can be compared with it. */
  readonly comparesRelease?: boolean;
  /** Leaves the prediction out of a dry run. */
  readonly skipsFit?: boolean;
  /** Without it, the files in the volumes of project directories are not checked. */
  readonly filePolicy?: FilePolicy | undefined;
  /** Runs after the authorization, unless the request is a dry run. */
  readonly beforeWrites?: (() => Promise<void>) | undefined;
  /** Makes the request a dry run without a prediction, and receives what was decided. */
  readonly onPlanned?: ((planned: DeploymentPlan) => void) | undefined;
}

/** Returns the name under which a request appears in the history of a stack. */
export function userOf({ identity, caller }: Exchange): string | undefined {
  if (identity === undefined) return caller.kind === 'tls' ? caller.subject : undefined;
  const job = jobOf(identity);
  return job === undefined ? identity.user.Spec.Name : `${identity.user.Spec.Name} (${job})`;
}

function callerOf(exchange: Exchange, view: View): Caller {
  const permissions = exchange.identity?.permissions;
  return {
    user: userOf(exchange),
    author: authorOf(exchange),
    permissions,
    visible: (full) => visibleView(full, permissions),
    authorizeNetworks: (specs) => authorizeNetworks(view, permissions, specs),
    authorizeRevision: (proposed, fallback) => authorizeProposedRevision(view, permissions, proposed, fallback),
  };
}

/** Reads a query parameter that decides whether something is written, so a misspelled value must not count as false. */
export function booleanParameter<Name extends string>(
  { queryParams: query }: Exchange<NoInfer<Name>>,
  name: Name,
): boolean {
  const value = query.get(name) ?? 'false';
  if (value !== 'true' && value !== 'false')
    throw apiError('query-invalid', { name, value, expected: 'true or false' });
  return value === 'true';
}

/**
 * Authorizes a new revision, and stores it unless the request is a dry run. Nothing is written before the whole revision
 * has been validated and authorized. The response does not wait for the deployment.
 */
export type Submit = (exchange: Exchange<keyof PlanQuery>, request: SubmitRequest) => Promise<Plan>;

export function submitter(ports: ApiPorts): Submit {
  const checkFit = fitChecker(ports);
  // The revisions of previews commit one at a time, so that each check of their shared limits sees the previous one.
  const previewQueue = new Semaphore(1);
  return (exchange, request) => submit(ports, checkFit, previewQueue, exchange, request);
}

async function submit(
  ports: ApiPorts,
  checkFit: FitChecker,
  previewQueue: Semaphore,
  exchange: Exchange<keyof PlanQuery>,
  { request, inputs, timeoutSeconds, skipsFit, comparesRelease, filePolicy, beforeWrites, onPlanned }: SubmitRequest,
): Promise<Plan> {
  const { swarm, random } = ports;
  const { signal } = exchange;
  const isDryRun = booleanParameter(exchange, 'dry-run');
  // Only the operators of a stack get this far, and they can inspect its services anyway.
  const showsValues = booleanParameter(exchange, 'show-values');
  const timeoutMs = timeoutSeconds ? timeoutSeconds * 1_000 : undefined;
  const decide = (
    view: View,
    now: Instant,
    gathered?: Pick<PlanInputs, 'running' | 'volumeSteps' | 'databases' | 'passwords'>,
  ): DeploymentPlan => {
    if (request.kind === 'deploy') checkBaseRevision(view, request.accepted.stack, request.sent);
    const decided = planDeployment(view, request, {
      ...inputs,
      ...gathered,
      now,
      random,
      timeoutMs,
      caller: callerOf(exchange, view),
    });
    const { proposed, submission } = decided;
    const specs = proposed.content.Services.map(({ Spec }) => Spec);
    const revision = { number: submission.revision, copyOf: proposed.copyOf, specs };
    const changed = submission.changes.filter(({ action }) => action !== 'none').map(({ name }) => name);
    exchange.subject = { id: undefined, name: proposed.stack, revision: { ...revision, changed } };
    return decided;
  };

  // The first plan authorizes the request, and finds the services that change. Only those get requests.
  const draft = decide(await consistentView(swarm, signal), requireManager(swarm).storeNow());
  if (request.kind === 'deploy') {
    const specs = draft.proposed.content.Services.map(({ Spec }) => Spec);
    checkDeployedCertificates(draft.proposed.view, specs, requireManager(swarm).storeNow());
  }
  const running = comparesRelease ? await examineRunningRelease(ports, draft, signal) : undefined;
  const preceding = [await planDataMoves(ports, exchange, draft)];
  if (request.kind === 'deploy' && request.sent.WithData) {
    const forecast = () => checkFit(describePlan(draft, false), draft, signal);
    preceding.push(await planPreviewData(ports, exchange, draft, forecast));
  }
  const volumeSteps = preceding.flatMap(({ steps }) => steps);
  // A request that is only checked has unread images, and a restored stack gets its volumes from the trash.
  const databases = comparesRelease || onPlanned ? await examineDatabases(ports, draft, signal) : undefined;
  const requestsUpgrade = request.kind === 'deploy' && Boolean(request.sent.UpgradedData?.length);
  const passwords = await findPlannedPasswords(ports, draft, signal);
  const gathered = { running, databases, passwords, ...(volumeSteps.length > 0 && { volumeSteps }) };
  const gatheredItems = volumeSteps.length + passwords.length;
  const isComplete = running === undefined && gatheredItems === 0 && !databases?.servers.size && !requestsUpgrade;
  const planned = isComplete ? draft : decide(requireManager(swarm).view(), requireManager(swarm).storeNow(), gathered);
  const described = describePlan(planned, showsValues);
  const outdated = () => apiError('stack-plan-outdated', { name: described.Stack });
  if ((exchange.queryParams.get('plan') ?? described.Fingerprint) !== described.Fingerprint) throw outdated();
  if (onPlanned !== undefined) {
    onPlanned(planned);
    return described;
  }
  if (!isDryRun) refuseUnconfirmed(request, planned);
  // These checks read files and snapshots on the nodes, which only an authorized request may do.
  const plan = withFindings(described, [
    ...preceding.flatMap(({ findings }) => findings),
    ...(filePolicy ? await checkProjectFiles(ports, planned, { ...filePolicy, isDryRun }, signal) : []),
    ...findingsAbout('question', described.Stack, {
      'file-untracked': await untrackedRollbackDeletions(ports, planned, signal),
    }),
    ...(await checkPlannedLogins(ports, planned, signal)),
    ...(await checkDataRollback(ports, exchange, planned, requireManager(swarm).storeNow())),
  ]);
  if (isDryRun) return skipsFit ? plan : checkFit(plan, planned, signal);

  const { preparations } = planned.proposed;
  if (preparations.length === 0 && planned.submission.transaction === undefined) return plan;
  if (hasStartRequirements(planned.proposed.content.Services.map(({ Spec }) => Spec))) {
    const obstacle = planObstacle(await checkFit(plan, planned, signal));
    if (obstacle !== undefined) throw apiError('stack-plan-impossible', { obstacle });
  }
  await beforeWrites?.();
  await Promise.all(preparations.map((transaction) => commit(swarm, signal, 'the stack', () => transaction)));
  const commitRevision = () =>
    commit(swarm, signal, 'the stack', (view, now) => {
      const decided = decide(view, now, gathered);
      if (decided.proposed.preparations.length > 0) throw storeError('concurrent-update', { object: 'the stack' });
      // The response must describe what is deployed. From here on, the loop notices changes by others.
      if (fingerprintOf(decided) !== plan.Fingerprint) throw outdated();
      return decided.submission.transaction ?? { preconditions: [], changes: [] };
    });
  const isPreview = parentStackOf(plan.Stack) !== undefined;
  await (isPreview ? previewQueue.run(commitRevision, signal) : commitRevision());
  return plan;
}

async function examineRunningRelease(
  { examiner }: ApiPorts,
  { view, submission }: DeploymentPlan,
  signal: AbortSignal,
): Promise<PlanInputs['running']> {
  if (examiner === undefined || submission.transaction === undefined) return undefined;
  const plan = planBaselineExamination(view, submission.changes);
  return await examineServices(plan, (...call) => examiner.examineNode(...call), signal);
}

/** A client that cannot ask about omissions or run a rehearsal must not skip those steps silently. */
function refuseUnconfirmed(request: PlanRequest, planned: DeploymentPlan): void {
  enforceOmissions(planned.findings);
  const { Rehearse } = request.kind === 'deploy' ? request.sent : {};
  if (Rehearse !== undefined && findRehearsal(planned, Rehearse === 'always') !== undefined)
    throw invalid(advise`this release must be rehearsed first; deploy it with: ${{ Kind: 'deploy' }}`);
}
