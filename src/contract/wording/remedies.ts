/** Spells out the commands that Ruche recommends. This file runs in a browser. */
import { formatShellArgument } from '../../base/index.ts';
import type { Remedy } from '../remedies.ts';

type Word = string | number | false | undefined;

/** Appends arguments to a command, and quotes them for a shell. An operator can choose a name that an administrator pastes. */
function line(command: string, ...words: readonly Word[]): string {
  const given = words.filter((word) => word !== undefined && word !== false);
  return [command, ...given.map((word) => formatShellArgument(String(word)))].join(' ');
}

const option = (name: string, value: string | undefined): string[] => (value === undefined ? [] : [name, value]);

/** The name of a volume can be a host path. */
const archiveOf = (volume: string): string => `${volume.replace(/.*\//, '').replace(/^-+/, '')}.tar`;

/** A word in capitals stands for a value that only the user knows. */
const commands: { readonly [Kind in Remedy['Kind']]: (remedy: Remedy & { Kind: Kind }) => string } = {
  'add-node': () => 'ruche node add USER@HOST',
  'check-network': () => 'ruche network doctor',
  'choose-name-servers': () => 'ruche ingress enable --dns-servers NODE,NODE,NODE',
  'decline-encryption': () => 'ruche cluster update --no-encryption',
  deploy: () => 'ruche deploy',
  'deploy-newest-images': () => 'ruche deploy --pull always',
  'enable-encryption': () => 'ruche cluster update --encryption',
  'enable-ingress': () => 'ruche ingress enable',
  'enable-zone': () => 'ruche ingress enable --dns-zone SUBDOMAIN',
  'force-new-cluster': () => 'ruche init --force-new-cluster',
  'inspect-ingress': () => 'ruche ingress status',
  'list-destinations': () => 'ruche notify ls',
  'list-images': () => 'ruche image ls',
  'list-operations': () => 'ruche volume history',
  'list-trash': () => 'ruche volume ls --trash',
  'log-in-to-registry': () => 'ruche registry login REGISTRY',
  'print-join-command': () => 'ruche join-token worker',
  'release-upgrade': () => 'ruche cluster release',
  'repair-backups': () => 'ruche backup verify --repair',
  'set-repository': () => 'ruche backup repository set LOCATION',
  'show-status': () => 'ruche status',
  'upgrade-cluster': () => 'ruche cluster upgrade',
  'verify-backups': () => 'ruche backup verify',

  'replace-node': ({ NodeID, Name = NodeID }) => line('ruche node replace', Name),
  'inspect-node': ({ NodeID, Name = NodeID }) => line('docker node ps', Name),
  'activate-node': ({ NodeID, Name = NodeID }) => line('ruche node update --availability active', Name),
  'set-public-address': ({ NodeID, Name = NodeID }) =>
    line('ruche node update --label-add ruche.public-address=ADDRESS', Name),
  'remove-node': ({ Node, IsForced }) => line('ruche node rm', IsForced && '--force', Node),
  'check-host': () => 'ruche doctor',
  'start-daemon': () => 'systemctl start ruche',
  'unlock-manager': () => 'docker swarm unlock',
  'read-pool-log': () => 'journalctl -u ruche --grep pool',
  'read-space-log': () => 'journalctl -u ruche --grep "free space"',
  'kill-container': ({ Container }) => line('docker kill', Container),

  'accept-backup-size': ({ Service }) => line('ruche backup now', Service, '--accept-size'),
  'back-up': ({ Service }) => line('ruche backup now', Service),
  'cancel-canary': ({ Service }) => line('ruche rollout cancel', Service),
  explain: ({ Service }) => line('ruche explain', Service),
  'force-rollout': ({ Service }) => line('ruche rollout force', Service),
  'promote-canary': ({ Service }) => line('ruche rollout promote', Service),
  'read-logs': ({ Service }) => line('ruche logs', Service),
  'read-previous-logs': ({ Service }) => line('ruche logs --previous', Service),
  'read-run-logs': ({ Service, Run }) => line('ruche cron logs', Service, Run),
  // Resuming a schedule computes its next time again.
  'reset-schedule': ({ Service }) =>
    ['--label-add ruche.cron.suspend=true', '--label-rm ruche.cron.suspend']
      .map((change) => line(`docker service update -d ${change}`, Service))
      .join(' && '),
  'resolve-image': ({ Service }) => line('docker service update --force', Service),
  restart: ({ Service }) => line('ruche restart', Service),
  'roll-back': ({ Service }) => line('docker service rollback', Service),
  'run-job': ({ Service }) => line('ruche cron run', Service),
  'scale-to-one': ({ Service }) => `${line('ruche scale', Service)}=1`,

  'cancel-deployment': ({ Stack }) => line('ruche stack cancel', Stack),
  'follow-deployment': ({ Stack }) => line('ruche stack wait', Stack),
  'list-revisions': ({ Stack }) => line('ruche stack history', Stack),
  'list-variables': ({ Stack }) => line('ruche env ls -p', Stack),
  'restore-stack': ({ Stack, RemovedAt }) => line('ruche restore', Stack, '--from-trash', ...option('--at', RemovedAt)),
  'roll-back-stack': ({ Stack, Revision, WithData }) => line('ruche rollback', Stack, Revision, WithData && '--data'),
  'trash-stack': ({ Stack }) => line('ruche stack rm', Stack, '--volumes'),

  'cancel-move': ({ OperationID }) => line('ruche volume move --cancel', OperationID),
  'cancel-restore': ({ OperationID, IsConfirmed }) =>
    line('ruche volume restore --cancel', OperationID, IsConfirmed && '--yes'),
  'export-copy': ({ Volume, Node }) => line('ruche volume export', Volume, archiveOf(Volume), '--node', Node),
  'export-snapshot': ({ Volume, SnapshotID }) =>
    line('ruche volume export', Volume, archiveOf(Volume), '--snapshot', SnapshotID),
  'list-snapshots': ({ Volume }) => line('ruche volume snapshot ls', Volume),
  'remove-copy': ({ Volumes, Node }) => line('ruche volume rm', ...Volumes, '--node', Node),
  'reset-volume': ({ Volume, Node }) => line('ruche volume reset', Volume, ...option('--node', Node)),
  'switch-to-standby': ({ Replica, Node }) => line('ruche volume move', Replica, Node, '--accept-data-loss'),
  'use-copy': ({ Volumes, Node }) => line('ruche volume reset', ...Volumes, '--to', Node),
};

/** Reports whether `commandOf` can render a remedy. A newer manager can send other kinds. */
export function isKnownRemedy({ Kind }: Remedy): boolean {
  return Object.hasOwn(commands, Kind);
}

/** Returns the command that carries out a remedy. */
export function commandOf(remedy: Remedy): string {
  // The type of the table guarantees that each function takes the remedies of its key.
  return (commands[remedy.Kind] as (remedy: Remedy) => string)(remedy);
}

/** Returns the command in quotation marks, for the middle of a sentence. */
export function quoteCommand(remedy: Remedy): string {
  return `"${commandOf(remedy)}"`;
}
