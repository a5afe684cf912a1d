import { type Instant, Semaphore } from '../../../base/index.ts';
import { type Plan, type PlanQuery, planObstacle, rollbackObstacle } from '../../../contract/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import {
  type Caller,
  enforceOmissions,
  findRehearsal,
  hasStartRequirements,
  type PlanInputs,
  type PlanRequest,
  planDeployment,
  visibleView,
  withChangeFacts,
} from '../../../control/index.ts';
import type { VolumeStep } from '../../../model/index.ts';
import { advise, parentStackOf } from '../../../model/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { jobOf } from '../../access/identity.ts';
import { authorizeNetworks, authorizeProposedRevision } from '../../access/stack-rules.ts';
import { enableIngress } from '../../docker/swarm/cluster/ingress.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import { checkDeployedCertificates } from '../../manager/route-certificates.ts';
import type { ApiPorts } from '../../ports.ts';
import { checkBaseRevision } from './checkout.ts';
import {
  type ChangeFacts,
  checkOnNodes,
  gatherForChanges,
  gatherForRequest,
  type Purpose,
  type RequestFacts,
} from './facts.ts';
import { type FitChecker, fitChecker } from './fit.ts';
import { describePlan, fingerprintOf, withFindings } from './plan.ts';

export interface SubmitRequest {
  readonly request: PlanRequest;
  readonly purpose: Purpose;
  readonly timeoutSeconds?: number | undefined;
  readonly acceptedStatus?: number | undefined;
  /** The restores with which a stack returns from the trash. The caller has authorized them. */
  readonly volumeSteps?: readonly VolumeStep[];
  /** The caller has authorized this too. */
  readonly enablesIngress?: boolean;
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

/** A plan with all of its facts. */
interface Prepared {
  readonly planned: DeploymentPlan;
  readonly ofRequest: RequestFacts;
  readonly ofChanges: ChangeFacts;
  /** Decides on the state at the time of the commit, with the same facts. */
  readonly decide: (view: View, now: Instant) => DeploymentPlan;
}

/** Returns the authorized plan of a request, and writes nothing. */
export async function planRequest(ports: ApiPorts, exchange: Exchange<'plan'>, submitted: SubmitRequest) {
  return (await prepare(ports, fitChecker(ports), exchange, submitted)).planned;
}

/**
 * Gathers the facts about the request, plans it, and completes that plan with the facts about its changes. Those come second,
 * because only an authorized request may send requests to services and read their data.
 *
 * @throws {RucheError} `stack-plan-outdated` if the request names the fingerprint of another plan.
 */
async function prepare(
  ports: ApiPorts,
  checkFit: FitChecker,
  exchange: Exchange<'plan'>,
  submitted: SubmitRequest,
): Promise<Prepared> {
  const { purpose, timeoutSeconds, acceptedStatus, volumeSteps } = submitted;
  const ofRequest = await gatherForRequest(ports, exchange, submitted.request, purpose);
  const { request } = ofRequest;
  const timeoutMs = timeoutSeconds ? timeoutSeconds * 1_000 : undefined;
  const common = { ...ofRequest.inputs, random: ports.random, timeoutMs, acceptedStatus, volumeSteps };
  const storeNow = () => requireManager(ports.swarm).storeNow();

  const inputsAt = (view: View, now: Instant, facts: ChangeFacts['inputs']): PlanInputs => {
    if (request.kind === 'deploy') checkBaseRevision(view, request.accepted.stack, request.sent);
    return { ...common, ...facts, now, caller: callerOf(exchange, view) };
  };

  const view = await consistentView(ports.swarm, exchange.signal);
  const draft = audited(exchange, planDeployment(view, request, inputsAt(view, storeNow(), {})));
  if (request.kind === 'deploy') {
    const specs = draft.proposed.content.Services.map(({ Spec }) => Spec);
    checkDeployedCertificates(draft.proposed.view, specs, storeNow());
  }
  const ofChanges = await gatherForChanges(ports, exchange, { request, purpose, draft }, checkFit);
  const decide = (latest: View, now: Instant) =>
    audited(exchange, withChangeFacts(latest, draft, request, inputsAt(latest, now, ofChanges.inputs)));
  const hasNewFacts = Object.keys(ofChanges.inputs).length > 0;
  const planned = hasNewFacts ? decide(requireManager(ports.swarm).view(), storeNow()) : draft;
  const fingerprint = exchange.queryParams.get('plan');
  if (fingerprint !== null && fingerprint !== fingerprintOf(planned)) throw outdated(planned);
  return { planned, ofRequest, ofChanges, decide };
}

/** Names an authorized plan as the subject of its request, for the audit log. */
function audited(exchange: Exchange, plan: DeploymentPlan): DeploymentPlan {
  const { proposed, submission } = plan;
  const specs = proposed.content.Services.map(({ Spec }) => Spec);
  const changed = submission.changes.filter(({ action }) => action !== 'none').map(({ name }) => name);
  const revision = { number: submission.revision, copyOf: proposed.copyOf, specs, changed };
  exchange.subject = { id: undefined, name: proposed.stack, revision };
  return plan;
}

const outdated = ({ proposed }: DeploymentPlan) => apiError('stack-plan-outdated', { name: proposed.stack });

/** A request goes one way: gather the facts, plan, admit, and commit. */
async function submit(
  ports: ApiPorts,
  checkFit: FitChecker,
  previewQueue: Semaphore,
  exchange: Exchange<keyof PlanQuery>,
  submitted: SubmitRequest,
): Promise<Plan> {
  const { signal } = exchange;
  const { request, purpose } = submitted;
  const isDryRun = booleanParameter(exchange, 'dry-run');
  // Only the operators of a stack get this far, and they can inspect its services anyway.
  const showsValues = booleanParameter(exchange, 'show-values');
  const prepared = await prepare(ports, checkFit, exchange, submitted);
  const { planned, ofRequest, ofChanges } = prepared;
  const described = describePlan(planned, showsValues);

  if (!isDryRun) refuseUnconfirmed(request, planned);
  const onNodes = await checkOnNodes(ports, exchange, { request, purpose, isDryRun }, planned);
  const plan = withFindings(described, [...ofChanges.findings, ...onNodes]);
  if (isDryRun) return purpose === 'check' ? plan : checkFit(plan, planned, signal);
  if (request.kind === 'rollback' && !request.withData) refuseObstacle(rollbackObstacle(plan));
  const { preparations, content } = planned.proposed;
  if (preparations.length === 0 && planned.submission.transaction === undefined) return plan;
  if (hasStartRequirements(content.Services.map(({ Spec }) => Spec)))
    refuseObstacle(planObstacle(await checkFit(plan, planned, signal)));

  if (submitted.enablesIngress) await enableIngress(ports, signal);
  await ofRequest.adoptVolumes();
  await Promise.all(preparations.map((transaction) => commit(ports.swarm, signal, 'the stack', () => transaction)));
  const write = () => commitRevision(ports, prepared, plan.Fingerprint, signal);
  await (parentStackOf(plan.Stack) === undefined ? write() : previewQueue.run(write, signal));
  return plan;
}

function refuseObstacle(obstacle: string | undefined): void {
  if (obstacle !== undefined) throw apiError('stack-plan-impossible', { obstacle });
}

function commitRevision({ swarm }: ApiPorts, { decide }: Prepared, fingerprint: string, signal: AbortSignal) {
  return commit(swarm, signal, 'the stack', (view, now) => {
    const decided = decide(view, now);
    if (decided.proposed.preparations.length > 0) throw storeError('concurrent-update', { object: 'the stack' });
    // The response must describe what is deployed. From here on, the loop notices changes by others.
    if (fingerprintOf(decided) !== fingerprint) throw outdated(decided);
    return decided.submission.transaction ?? { preconditions: [], changes: [] };
  });
}

/** A client that cannot ask about omissions or run a rehearsal must not skip those steps silently. */
function refuseUnconfirmed(request: PlanRequest, planned: DeploymentPlan): void {
  enforceOmissions(planned.findings);
  const { Rehearse } = request.kind === 'deploy' ? request.sent : {};
  if (Rehearse !== undefined && findRehearsal(planned, Rehearse === 'always') !== undefined)
    throw invalid(advise`this release must be rehearsed first; deploy it with: ${{ Kind: 'deploy' }}`);
}
