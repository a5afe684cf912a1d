/** Gathers what a plan needs from registries, images and nodes. Nothing here writes. */
import {
  type DeploymentPlan,
  examineServices,
  type Finding,
  findingsAbout,
  type PlanInputs,
  type PlanRequest,
  planBaselineExamination,
  type RequestInputs,
  warningsAbout,
} from '../../../control/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { untrackedRollbackDeletions } from './checkout.ts';
import { findIgnoredHostData, gatherVolumes } from './data.ts';
import { planDataMoves } from './data-moves.ts';
import { checkDataRollback } from './data-rollback.ts';
import { measureScatteredData } from './data-sizes.ts';
import { checkPlannedLogins, findPlannedPasswords } from './database-logins.ts';
import { examineDatabases } from './databases.ts';
import type { FitChecker } from './fit.ts';
import { describePlan } from './plan.ts';
import { planPreviewData } from './preview-data.ts';
import { checkProjectFiles, type FilePolicy } from './project-files.ts';
import { resolveTags } from './resolve-tags.ts';
import { readHostsForColocation } from './start-checks.ts';

/**
 * What a plan is for, which determines the facts that it needs:
 *
 * - `release`: a deployment or a rollback needs all of them.
 * - `rehearsal`: a clone is not compared with the running release.
 * - `check`: a dry run before a build has no images yet, and is never applied.
 * - `restore`: the stack has no services, and gets its volumes from the trash.
 * - `removal`: nothing starts.
 */
export type Purpose = 'release' | 'rehearsal' | 'check' | 'restore' | 'removal';

/** What is known about a request before it has been authorized. */
export interface RequestFacts {
  /** The request, with the images that its tags stand for. */
  readonly request: PlanRequest;
  readonly inputs: Pick<RequestInputs, 'volumes' | 'localNode' | 'hosts' | 'findings'>;
  /** Gives the anonymous volumes of the current tasks their names. It must run just before the commit. */
  readonly adoptVolumes: () => Promise<void>;
}

/** Resolves the tags of a deployment, reads its images, and finds its data on the nodes. Other requests have only stored specs. */
export async function gatherForRequest(
  ports: ApiPorts,
  exchange: Exchange<'plan'>,
  request: PlanRequest,
  purpose: Purpose,
): Promise<RequestFacts> {
  const adoptVolumes = async () => undefined;
  if (request.kind !== 'deploy') return { request, inputs: {}, adoptVolumes };
  const membership = ports.swarm.membership();
  const localNode = membership.kind === 'active' ? membership.nodeId : undefined;
  if (purpose === 'check') return { request, inputs: { localNode }, adoptVolumes };

  const { stack } = request.accepted;
  const fingerprint = exchange.queryParams.get('plan');
  const resolved = await resolveTags(ports, request.accepted, fingerprint, exchange.signal);
  const { request: accepted, warnings } = resolved;
  const [data, hosts, ignoredPaths, measured] = await Promise.all([
    gatherVolumes(ports, resolved, exchange),
    readHostsForColocation(ports, accepted, exchange),
    findIgnoredHostData(ports, stack, request.sent, exchange),
    measureScatteredData(ports, stack, request.sent.Protection ?? {}, exchange.signal),
  ]);
  const findings = [...warningsAbout(stack, { image: warnings }), ...data.findings, ...measured.findings];
  const inputs = { volumes: { ...data.volumes, ignoredPaths, sizes: measured.sizes }, localNode, hosts, findings };
  return { request: { ...request, accepted }, inputs, adoptVolumes: data.adopt };
}

/** What is known about the services that an authorized request changes. */
export interface ChangeFacts {
  /** It is empty if none of these facts can change the plan. */
  readonly inputs: Pick<PlanInputs, 'running' | 'volumeSteps' | 'databases' | 'passwords'>;
  /** What the plan says about the volume operations that come first. */
  readonly findings: readonly Finding[];
}

interface Draft {
  readonly request: PlanRequest;
  readonly purpose: Purpose;
  /** The plan without these facts. It has authorized the request, which may therefore send requests to the services. */
  readonly draft: DeploymentPlan;
}

export async function gatherForChanges(
  ports: ApiPorts,
  exchange: Exchange,
  { request, purpose, draft }: Draft,
  checkFit: FitChecker,
): Promise<ChangeFacts> {
  const { signal } = exchange;
  const sent = request.kind === 'deploy' ? request.sent : {};
  const running = purpose === 'release' ? await examineRunningRelease(ports, draft, signal) : undefined;
  const preceding = [await planDataMoves(ports, exchange, draft)];
  const forecast = () => checkFit(describePlan(draft, false), draft, signal);
  if (sent.WithData) preceding.push(await planPreviewData(ports, exchange, draft, forecast));
  const volumeSteps = preceding.flatMap(({ steps }) => steps);
  const opensData = purpose === 'release' || purpose === 'rehearsal';
  const databases = opensData ? await examineDatabases(ports, draft, signal) : undefined;
  const hasDatabases = databases !== undefined && (databases.servers.size > 0 || Boolean(sent.UpgradedData?.length));
  const passwords = await findPlannedPasswords(ports, draft, signal);
  const inputs = {
    ...(running && { running }),
    ...(volumeSteps.length > 0 && { volumeSteps }),
    ...(hasDatabases && { databases }),
    ...(passwords.length > 0 && { passwords }),
  };
  return { inputs, findings: preceding.flatMap(({ findings }) => findings) };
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

/** Compares a finished plan with the files, the logins and the snapshots on the nodes. Its findings change no spec. */
export async function checkOnNodes(
  ports: ApiPorts,
  exchange: Exchange,
  { request, purpose, isDryRun }: Omit<Draft, 'draft'> & { readonly isDryRun: boolean },
  planned: DeploymentPlan,
): Promise<Finding[]> {
  const { signal } = exchange;
  const policy = { ...filePolicyOf(request), isDryRun };
  return [
    ...(purpose === 'release' ? await checkProjectFiles(ports, planned, policy, signal) : []),
    ...findingsAbout('question', planned.proposed.stack, {
      'file-untracked': await untrackedRollbackDeletions(ports, planned, signal),
    }),
    ...(await checkPlannedLogins(ports, planned, signal)),
    ...(await checkDataRollback(ports, exchange, planned, requireManager(ports.swarm).storeNow())),
  ];
}

function filePolicyOf(request: PlanRequest): FilePolicy {
  if (request.kind !== 'deploy') return { resolution: 'keep', unversioned: [], isRollback: true };
  const { FileConflicts, UnversionedVolumes = [], IsCheckout, VerifiedVolumes } = request.sent;
  return {
    resolution: FileConflicts,
    unversioned: UnversionedVolumes,
    isCheckout: IsCheckout,
    verified: VerifiedVolumes,
  };
}
