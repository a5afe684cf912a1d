import type { Command } from 'commander';
import { formatList } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import {
  type Cluster,
  COMMAND,
  commandOf,
  ENCRYPTION_LABEL,
  isClusterEncrypted,
  pathMtuOf,
} from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { collect, parseWholeNumber } from '../shared/options.ts';
import { print, printJson } from '../shared/output.ts';
import { setupCliError } from './errors.ts';

/** This is longer than the manager's own deadline, whose error says more. */
const UPDATE_TIMEOUT_MS = 60_000;

type Swarm = Pick<Cluster, 'ID' | 'Version' | 'Spec'>;

/** The response is empty unless the encryption was verified. */
type UpdateResult = { readonly UnconfirmedNodes?: readonly string[] } | undefined;

interface UpdateFlags extends ConnectionOptions {
  readonly encryption?: boolean;
  readonly labelAdd?: readonly string[];
  readonly labelRm?: readonly string[];
  readonly slowFollowerEntries?: number;
}

/** Registers `ruche cluster inspect` and `ruche cluster update`. */
export function registerSettings(cluster: Command): void {
  withConnection(cluster.command('inspect'))
    .description('Print the settings and the labels of the cluster as JSON')
    .action(async (flags: ConnectionOptions) => {
      // The rest of the response includes the join tokens.
      const { ID, Spec } = await fetchApi<Swarm>(await resolveDaemon(flags), '/swarm');
      printJson({ ID, Spec });
    });
  withConnection(cluster.command('update'))
    .description(`Change the settings for which "${COMMAND.dockerSwarmUpdate}" has no option`)
    .option('--encryption', 'Encrypt all traffic between nodes, which pauses it for a few seconds')
    .option('--no-encryption', 'Encrypt only the networks that have the option "encrypted"')
    .option('--label-add <key=value>', 'Set a cluster label, such as ruche.eviction.pause=2m (repeatable)', collect)
    .option('--label-rm <key>', 'Remove a cluster label, which restores its default (repeatable)', collect)
    .option('--slow-follower-entries <count>', 'Number of Raft entries to keep after a snapshot', parseWholeNumber)
    .action(update);
}

async function update(flags: UpdateFlags): Promise<void> {
  const { labelAdd = [], labelRm = [], slowFollowerEntries, encryption } = flags;
  const invalid = (reason: string) => setupCliError('cluster-update-invalid', { reason });
  if (labelAdd.length + labelRm.length === 0 && slowFollowerEntries === undefined && encryption === undefined)
    throw invalid(`name a setting; see: ${COMMAND.clusterUpdate} --help`);
  const daemon = await resolveDaemon(flags);
  const { Version, Spec } = await fetchApi<Swarm>(daemon, '/swarm');
  const labels = new Map(Object.entries(Spec.Labels ?? {}));
  for (const key of new Set(labelRm))
    if (!labels.delete(key)) throw invalid(`it has no label ${key}; see: ${commandOf({ Kind: 'inspect-cluster' })}`);
  for (const label of labelAdd) {
    const at = label.indexOf('=');
    if (at < 1) throw invalid(`--label-add needs KEY=VALUE, but got "${label}"`);
    labels.set(label.slice(0, at), label.slice(at + 1));
  }
  if (encryption !== undefined) labels.set(ENCRYPTION_LABEL, String(encryption));
  // The cluster keeps its encryption if the label is merely absent.
  if (isClusterEncrypted(Spec) && !labels.has(ENCRYPTION_LABEL)) labels.set(ENCRYPTION_LABEL, 'false');
  const LogEntriesForSlowFollowers = slowFollowerEntries ?? Spec.Raft?.LogEntriesForSlowFollowers;
  const body = { ...Spec, Labels: Object.fromEntries(labels), Raft: { ...Spec.Raft, LogEntriesForSlowFollowers } };
  const changesEncryption = isClusterEncrypted(Spec) !== isClusterEncrypted({ Labels: body.Labels });
  const isVerified = changesEncryption || encryption !== undefined;
  if (isVerified) print('Checking the ports between the nodes.');
  if (changesEncryption)
    print('If they are open, the traffic between nodes pauses for a few seconds. No task restarts.');
  const query = `version=${Version.Index}${isVerified ? '&verifyEncryption=true' : ''}`;
  const result = await fetchApi<UpdateResult>(daemon, `/swarm/update?${query}`, { body, timeoutMs: UPDATE_TIMEOUT_MS });
  const unconfirmed = result?.UnconfirmedNodes ?? [];
  if (unconfirmed.length > 0) throw setupCliError('encryption-unconfirmed', { nodes: formatList(unconfirmed) });
  print('Updated the cluster.');
  if (isVerified) print(describeEncryption(await fetchApi<Swarm>(daemon, '/swarm')));
}

function describeEncryption({ Spec }: Swarm): string {
  return isClusterEncrypted(Spec)
    ? `The traffic between nodes is encrypted, in packets of at most ${pathMtuOf(Spec)} bytes.`
    : 'The traffic of containers is encrypted only on networks with the option "encrypted".';
}
