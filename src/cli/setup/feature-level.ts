import type { Command } from 'commander';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { type Cluster, HOLD_LABEL, isFeatureLevelHeld, releaseOfLevel } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { writeOutput } from '../shared/output.ts';

/** Registers the subcommands of `ruche cluster` that hold and release the feature level. */
export function registerFeatureLevel(cluster: Command): void {
  withConnection(cluster.command('hold'))
    .description('Keep the feature level from rising, so that the next upgrade can be undone')
    .action(async (flags: ConnectionOptions) => {
      const daemon = await resolveDaemon(flags);
      await setHold(daemon, true);
      // The level is read afterward, because it may have risen just before the hold.
      const { FeatureLevel: level } = await fetchApi(daemon, v1('GET /status'));
      const releases: Readonly<Record<number, string>> = releaseOfLevel;
      const release = releases[level];
      const consequence =
        release === undefined ? '' : ` Nodes can return to Ruche ${release}, but not to an older version.`;
      writeOutput(`The feature level is held at ${level}.${consequence}\n`);
    });
  withConnection(cluster.command('release'))
    .description('End the hold on the feature level. A completed upgrade can then no longer be undone')
    .action(async (flags: ConnectionOptions) => {
      await setHold(await resolveDaemon(flags), false);
      writeOutput('The feature level is not held. It rises as soon as all nodes support a newer one.\n');
    });
}

async function setHold(daemon: DaemonAddress, isHeld: boolean): Promise<void> {
  const { Version, Spec } = await fetchApi<Pick<Cluster, 'Version' | 'Spec'>>(daemon, '/swarm');
  if (isFeatureLevelHeld({ Spec }) === isHeld) return;
  const { [HOLD_LABEL]: _hold, ...otherLabels } = Spec.Labels ?? {};
  const Labels = isHeld ? { ...otherLabels, [HOLD_LABEL]: 'true' } : otherLabels;
  await fetchApi(daemon, `/swarm/update?version=${Version.Index}`, { body: { ...Spec, Labels } });
}
