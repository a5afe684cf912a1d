// What a new or a grown cluster does not survive yet.
import { formatList, messageOf } from '../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../client/index.ts';
import { type ClusterVolumes, type IngressStatus, type Resilience, v1 } from '../../contract/index.ts';
import type { Node } from '../../model/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';
import { listNodes, TOLERANT_MANAGERS } from '../../provision/index.ts';
import { printNote, printPlain } from '../shared/output.ts';

/** The analysis tries the loss of each node, and a larger cluster is past its first steps. */
const MAX_NODES = 10;
const NO_REPOSITORY_STATUS = 409;

export interface ClusterSetup {
  readonly nodes: readonly Node[];
  readonly resilience: Pick<Resilience, 'Nodes'>;
  readonly ingress: Pick<IngressStatus, 'Enabled' | 'FloatingAddress' | 'DNSZone' | 'TrustedProxies'>;
  readonly volumes: ClusterVolumes['Volumes'];
  readonly hasRepository: boolean;
}

interface Gap {
  readonly problem: string;
  readonly fix: string;
}

/** Prints what the loss of a server would still break in a small cluster. An error is only a warning, because the setup has succeeded. */
export async function printProtection(daemon: DaemonAddress): Promise<void> {
  try {
    const nodes = await listNodes(daemon);
    if (nodes.length <= MAX_NODES) printPlain('', ...describeProtection(await readSetup(daemon, nodes)));
  } catch (error) {
    printNote(
      `Warning: it is unknown what a failure would break (${messageOf(error)}); run: ${commandOf({ Kind: 'assess-failures' })}`,
    );
  }
}

async function readSetup(daemon: DaemonAddress, nodes: readonly Node[]): Promise<ClusterSetup> {
  const resilience = await fetchApi(daemon, v1('GET /resilience', { query: {} }));
  const ingress = await fetchApi(daemon, v1('GET /ingress'));
  const { Volumes: volumes } = await fetchApi(daemon, v1('GET /volumes', { query: { sizes: false } }));
  const repository = await callApi(daemon, v1('GET /backup-repository'));
  if (!repository.ok && repository.status !== NO_REPOSITORY_STATUS) throw responseError(repository);
  return { nodes, resilience, ingress, volumes, hasRepository: repository.ok };
}

export function describeProtection(setup: ClusterSetup): string[] {
  const gaps = [...managerGaps(setup), ...serviceGaps(setup), ...entryGaps(setup), ...backupGaps(setup)];
  if (gaps.length === 0) return ['The cluster survives the loss of any one server, and it has a backup repository.'];
  return ['Not yet protected:', ...gaps.flatMap(({ problem, fix }) => [`  ${problem}`, `    ${fix}`])];
}

function managerGaps({ nodes }: ClusterSetup): Gap[] {
  const workers = nodes.filter(({ Spec }) => Spec.Role !== 'manager');
  const missing = TOLERANT_MANAGERS - (nodes.length - workers.length);
  if (missing <= 0) return [];
  const problem =
    nodes.length === 1
      ? 'Everything stops if this server fails.'
      : 'With fewer than three managers, no task is replaced if a manager fails.';
  if (nodes.length === 1)
    return [{ problem, fix: `To grow to three servers, run: ${COMMAND.nodeAdd} USER@HOST USER@HOST` }];
  if (workers.length < missing)
    return [{ problem, fix: `Add a third server with: ${commandOf({ Kind: 'add-node' })}` }];
  const names = workers.slice(0, missing).map((worker) => argumentFor(worker, nodes));
  return [{ problem, fix: `To have three, run: ${COMMAND.nodeUpdate} --role manager ${names.join(' ')}` }];
}

/** Names a node in a command. A node chooses its own host name, and servers from one image often have the same. */
function argumentFor({ ID, Description }: Node, nodes: readonly Node[]): string {
  const name = Description?.Hostname ?? '';
  const namesakes = nodes.filter((node) => node.Description?.Hostname === name);
  return namesakes.length === 1 && /^\w[\w.-]*$/.test(name) ? name : ID;
}

/** Without a quorum, every service is at risk for that one reason, so only data is listed then. */
function serviceGaps({ resilience: { Nodes } }: ClusterSetup): Gap[] {
  return Nodes.flatMap(({ Name, Risks }) => {
    const losesQuorum = Risks.some(({ Kind }) => Kind === 'quorum');
    const listed = Risks.filter(({ Critical, Kind }) => (losesQuorum ? Kind === 'data' : Critical));
    return listed.map(({ Message, Fix }) => ({ problem: `If ${Name} fails, ${Message}.`, fix: Fix }));
  });
}

/** Trusted proxies mean that a load balancer chooses the node. */
function entryGaps({ nodes, ingress }: ClusterSetup): Gap[] {
  const hasFailover =
    ingress.FloatingAddress !== undefined || ingress.DNSZone !== undefined || ingress.TrustedProxies.length > 0;
  const [zoneProblem] = ingress.DNSZone?.Problems ?? [];
  if (zoneProblem !== undefined)
    return [{ problem: `${zoneProblem}.`, fix: `For details, run: ${commandOf({ Kind: 'inspect-ingress' })}` }];
  if (!ingress.Enabled || nodes.length === 1 || hasFailover) return [];
  return [
    {
      problem: 'Your sites are unreachable if the server in their DNS records fails.',
      fix: `Use a load balancer, or run: ${commandOf({ Kind: 'enable-zone' })}`,
    },
  ];
}

function backupGaps({ volumes, hasRepository }: ClusterSetup): Gap[] {
  const gaps: Gap[] = [];
  if (!hasRepository)
    gaps.push({
      problem: 'Nothing is backed up.',
      fix: `To choose a place, run: ${commandOf({ Kind: 'set-repository' })}`,
    });
  const unsaved = volumes.filter(
    ({ Services, LastBackup, IsShared, IsSuperseded }) =>
      Services.length > 0 && !(LastBackup || IsShared || IsSuperseded),
  );
  if (unsaved.length > 0)
    gaps.push({
      problem: `These volumes have no backup: ${formatList([...new Set(unsaved.map(({ Name }) => Name))])}.`,
      fix: `Make sure that their services have the label ruche.backup.schedule, and run: ${commandOf({ Kind: 'back-up' })}`,
    });
  return gaps;
}
