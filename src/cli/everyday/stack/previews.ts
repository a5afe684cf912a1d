import { setTimeout as delay } from 'node:timers/promises';
import { type Command, InvalidArgumentError } from 'commander';
import { formatBytes, formatList, formatMs, plural } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import {
  belongsToPreview,
  COMMAND,
  commandOf,
  DEFAULT_PREVIEW_DISK_BYTES,
  DEFAULT_PREVIEW_LIMIT,
  DEFAULT_PREVIEW_MEMBERS,
  DEFAULT_PREVIEW_MEMORY_BYTES,
  DEFAULT_PREVIEW_NETWORKS,
  DEFAULT_PREVIEW_TASK_BYTES,
  hostClaims,
  type PreviewSettings,
  parsePreviewStack,
  parseSize,
  type Service,
  STACK_LABEL,
} from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { followDeployment, screenOf } from '../../shared/follow/wait.ts';
import { collect, parseSeconds, parseWholeNumber } from '../../shared/options.ts';
import { formatRoughly, printable, printNote, printPlain, terminalText } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { requireStack } from '../../shared/project/project.ts';
import { confirm } from '../../shared/prompt.ts';
import { stackCliError } from './errors.ts';

/** The leader repeats a deletion until the stopped containers have released the volumes. */
const REMOVAL_WAIT_MS = 90_000;

interface EnableFlags extends ConnectionOptions {
  readonly limit?: number;
  readonly ttl?: string;
  readonly memory?: number;
  readonly disk?: number;
  readonly maxNetworks?: number;
  /** Each of these is false for its `--no-` option. */
  readonly domain?: string | false;
  readonly allow?: readonly string[] | false;
  readonly maxReplicas?: number | false;
  readonly yes?: true;
}

export function registerPreviews(stack: Command): void {
  const previews = stack.command('previews').description('Allow temporary copies of a stack, as for pull requests');
  const argument = ['[stack]', 'Name of the stack (default: the project in this directory)'] as const;
  withConnection(previews.command('enable'))
    .description(`Allow "${COMMAND.deploy} --preview" for a stack, or change its settings. Previews get its secrets`)
    .argument(...argument)
    .option('--limit <count>', `Most previews at a time (default: ${DEFAULT_PREVIEW_LIMIT})`, parseWholeNumber)
    .option('--ttl <duration>', 'How long a preview stays after its last deployment (default: 7d)')
    .option('--domain <name>', 'Serve each preview at NAME.DOMAIN, which should share no cookies with production')
    .option('--no-domain', "Serve previews below the stack's host names, as at first")
    .option(
      '--allow <privilege>',
      'Privilege for every preview, such as secret:NAME. The list replaces the stored one (repeatable)',
      (privilege, previous: EnableFlags['allow']) => collect(privilege, previous || []),
    )
    .option('--no-allow', 'Give previews no privilege, as at first')
    .option(
      '--max-replicas <count>',
      `Most replicas of each service (default: 1, or ${DEFAULT_PREVIEW_MEMBERS} if they depend on each other)`,
      parseLimit,
    )
    .option('--no-max-replicas', 'Use the default limit on replicas')
    .option(
      '--memory <size>',
      `Most memory of all previews together (default: ${formatBytes(DEFAULT_PREVIEW_MEMORY_BYTES)})`,
      parseBudget,
    )
    .option(
      '--disk <size>',
      `Most disk space of all previews together on each node (default: ${formatBytes(DEFAULT_PREVIEW_DISK_BYTES)})`,
      parseBudget,
    )
    .option(
      '--max-networks <count>',
      `Most networks of all previews together (default: ${DEFAULT_PREVIEW_NETWORKS})`,
      parseLimit,
    )
    .option('-y, --yes', 'Do not prompt')
    .action(enablePreviews);
  withConnection(previews.command('disable'))
    .description('Refuse further deployments and updates of previews. The existing ones stay until they expire')
    .argument(...argument)
    .action(disablePreviews);
}

/** Refuses a tiny size. `--disk 50` would mean 50 bytes, and the nodes would remove all previews with their data. */
export function parseBudget(text: string): number {
  const bytes = parseSize(text);
  if (bytes === undefined || bytes < 1024 ** 2)
    throw new InvalidArgumentError('Use a size of at least 1m with a unit, such as 16g.');
  return bytes;
}

function parseLimit(text: string): number {
  const limit = parseWholeNumber(text);
  if (limit === 0) throw new InvalidArgumentError('Use at least 1.');
  return limit;
}

async function enablePreviews(argument: string | undefined, flags: EnableFlags): Promise<void> {
  const name = await requireStack(argument);
  const body = {
    Enabled: true,
    ...(flags.limit !== undefined && { Limit: flags.limit }),
    ...(flags.ttl !== undefined && { TTLSeconds: parseSeconds('--ttl', flags.ttl) }),
    ...(flags.domain !== undefined && { Domain: flags.domain || '' }),
    ...(flags.allow !== undefined && { Allow: [...(flags.allow || [])] }),
    ...(flags.maxReplicas !== undefined && { MaxReplicas: flags.maxReplicas || 0 }),
    ...(flags.memory !== undefined && { MemoryBytes: flags.memory }),
    ...(flags.disk !== undefined && { DiskBytes: flags.disk }),
    ...(flags.maxNetworks !== undefined && { MaxNetworks: flags.maxNetworks }),
  };
  const daemon = await resolveDaemon(flags);
  const { Previews } = await fetchApi(daemon, v1('GET /stacks/{name}', { name }));
  if (!Previews?.Enabled) {
    printNote(
      `Warning: Previews get the variables, secrets, untracked files and registry logins of ${name}. Everyone who can deploy one can read them, and reach whatever they unlock, such as an external database. Enable previews for a staging stack, and not for production.`,
    );
  }
  const services = await fetchApi<Service[]>(daemon, '/services');
  const domain = body.Domain ?? Previews?.Domain;
  for (const warning of [describeReachablePorts(name, services), describeSharedCookies(name, domain, services)])
    if (warning !== undefined) printNote(printable(warning));
  const before = Previews?.Allow ?? [];
  const after = body.Allow ?? before;
  const added = after.filter((privilege) => !Previews?.Enabled || !before.includes(privilege));
  if (added.length > 0) printNote(printable(describeAddedPrivileges(added)));
  const question = Previews?.Enabled ? `Give that to the previews of ${name}?` : `Enable previews of ${name}?`;
  if ((!Previews?.Enabled || added.length > 0) && !flags.yes) await confirm(question);

  const settings = await fetchApi(daemon, v1('POST /stacks/{name}/previews', { name, body }));
  printPlain(...describeSettings(name, settings));
  const withdrawn = before.filter((privilege) => !after.includes(privilege));
  if (withdrawn.length > 0)
    printNote(
      printable(
        `Warning: Previews no longer get ${formatList(withdrawn)}. A running one keeps what it has until it is deployed again or removed.`,
      ),
    );
}

function describeAddedPrivileges(privileges: readonly string[]): string {
  const isHarmlessToNodes = privileges.every((privilege) => /^(host|secret|config)(:|$)/.test(privilege));
  const risk = isHarmlessToNodes ? '' : ' Such privileges can lead to root on a node, and so to all other stacks.';
  return `Warning: Unreviewed code will be able to use ${formatList(privileges)}.${risk}`;
}

function describeSettings(name: string, settings: PreviewSettings): string[] {
  const { Limit, TTLSeconds, Allow, Domain, MaxReplicas, DiskBytes = DEFAULT_PREVIEW_DISK_BYTES } = settings;
  const { MemoryBytes = DEFAULT_PREVIEW_MEMORY_BYTES, MaxNetworks = DEFAULT_PREVIEW_NETWORKS } = settings;
  const days = TTLSeconds / 86_400;
  const lifetime = Number.isInteger(days) ? plural(days, 'day') : formatMs(TTLSeconds * 1_000);
  const lines = [
    `The stack ${name} can have ${plural(Limit, 'preview')}. Each is removed with its volumes ${lifetime} after its last deployment.`,
    Allow === undefined
      ? 'Previews get no external secret and no privilege, whoever deploys them.'
      : `Previews can use ${formatList(Allow)}, if the user who deploys them can too.`,
    `Together, they can have ${plural(MaxNetworks, 'network')} and ${formatBytes(MemoryBytes)} of memory. A task without a memory limit gets ${formatBytes(DEFAULT_PREVIEW_TASK_BYTES)}.`,
    `If they take more than ${formatBytes(DiskBytes)} of a node's disk, or more than is left free, the largest one is removed.`,
  ];
  if (MaxReplicas !== undefined) lines.push(`Each service can have ${plural(MaxReplicas, 'replica')}.`);
  if (Domain !== undefined)
    lines.push(
      `Previews are served at NAME.${Domain}. Point *.${Domain} to the cluster in your DNS. An operator needs the privilege host:*.${Domain} to deploy one.`,
    );
  return lines;
}

/** Returns a warning if a stack publishes ports. A preview reaches them as any other client does, but it also has the passwords. */
export function describeReachablePorts(
  stack: string,
  services: ReadonlyArray<Pick<Service, 'Spec' | 'Endpoint'>>,
): string | undefined {
  const entries = services
    .filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack)
    .flatMap(({ Spec, Endpoint }) => {
      const ports = (Endpoint?.Ports ?? Spec.EndpointSpec?.Ports ?? []).map(
        ({ PublishedPort, TargetPort }) => PublishedPort || `a random port for ${TargetPort}`,
      );
      return ports.length === 0 ? [] : `${Spec.Name} (${formatList([...new Set(ports.map(String))])})`;
    });
  if (entries.length === 0) return undefined;
  return `Warning: Previews can connect to the published ports of ${stack} with its passwords, and so read or change its data: ${entries.sort().join(', ')}. Remove the ports that only its own services need, and use "${COMMAND.portForward}" instead.`;
}

/**
 * Returns a warning if previews would be on the same site as a route of any stack. Without the Public Suffix List, the
 * last two labels stand for the site, so unrelated names in a suffix such as `co.uk` get the warning too.
 *
 * @param domain The domain of the previews. If it is empty, they are below the host names of their stack.
 */
export function describeSharedCookies(
  stack: string,
  domain: string | undefined,
  services: ReadonlyArray<Pick<Service, 'Spec'>>,
): string | undefined {
  const siteOf = (host: string) => host.split('.').slice(-2).join('.');
  const claims = services.filter(({ Spec }) => !belongsToPreview(Spec)).flatMap(({ Spec }) => hostClaims(Spec));
  const bases = domain ? [domain] : claims.filter((claim) => claim.stack === stack).map(({ host }) => host);
  const sites = new Set(bases.map(siteOf));
  const shared = claims.find(({ host }) => sites.has(siteOf(host)));
  if (shared === undefined) return undefined;
  return `Warning: Previews may be able to read and overwrite the cookies of ${shared.host} and of other names in ${siteOf(shared.host)}. To prevent that, give them an unrelated domain with --domain.`;
}

async function disablePreviews(argument: string | undefined, flags: ConnectionOptions): Promise<void> {
  const name = await requireStack(argument);
  const daemon = await resolveDaemon(flags);
  await fetchApi(daemon, v1('POST /stacks/{name}/previews', { name, body: { Enabled: false } }));
  printPlain(`Previews of ${name} are disabled.`);
  for (const { Name, Preview } of await fetchApi(daemon, v1('GET /stacks')))
    if (Preview !== undefined && parsePreviewStack(Name)?.parent === name)
      printPlain(
        `${Name} keeps its copy of the secrets until it expires. To remove it now, run: ${commandOf({ Kind: 'remove-stack', Stack: Name })}`,
      );
}

/** Says when a preview that has just been deployed expires. */
export async function printExpiry(daemon: DaemonAddress, name: string, flags: { readonly json?: true }): Promise<void> {
  const { Preview } = await fetchApi(daemon, v1('GET /stacks/{name}', { name }));
  if (Preview === undefined) return;
  const remaining = formatRoughly(Date.parse(Preview.ExpiresAt) - Date.now());
  const line = `Unless it is deployed again, the preview and its volumes are removed in ${remaining}.`;
  screenOf(flags).write(terminalText(`${line}\n`));
}

/**
 * Starts the removal of a preview, and waits until the leader has deleted its volumes. A preview that does not exist is no error,
 * because it may have expired before its pull request was closed.
 *
 * @returns False if the name belongs to an ordinary stack from before it was reserved.
 */
export async function removePreview(daemon: DaemonAddress, name: string, isConfirmed: boolean): Promise<boolean> {
  const stored = (await fetchApi(daemon, v1('GET /stacks'))).find(({ Name }) => Name === name);
  if (stored !== undefined && stored.Preview === undefined) return false;
  if (stored !== undefined && !isConfirmed) await confirm(`Remove the preview ${name}, and delete its volumes?`);
  const response = await callApi(daemon, v1('DELETE /stacks/{name}', { name, query: {} }));
  if (!response.ok && response.status !== 404) throw responseError(response);
  if (response.ok) {
    await followDeployment(daemon, name, response.body.Revision);
    await waitUntilForgotten(daemon, name);
  }
  printPlain(response.ok ? `The preview ${name} and its volumes are removed.` : `There is no preview ${name}.`);
  return true;
}

async function waitUntilForgotten(daemon: DaemonAddress, name: string): Promise<void> {
  const giveUpAt = performance.now() + REMOVAL_WAIT_MS;
  for (;;) {
    const stacks = await retryDuringOutage('update', () => fetchApi(daemon, v1('GET /stacks')));
    const stored = stacks.find(({ Name }) => Name === name);
    // Someone may already have deployed a new preview with this name.
    if (stored?.Latest?.Origin !== 'removal') return;
    if (performance.now() > giveUpAt) {
      const reason = printable(stored.Preview?.RemovalError ?? 'some of its objects are still in use');
      throw stackCliError('preview-removal-pending', { name, reason });
    }
    await delay(POLL_MS);
  }
}
