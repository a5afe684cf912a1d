/**
 * For each endpoint that writes, the action that calls it or the reason why none does. A new endpoint does not compile
 * without an entry, and `pairs.test.ts` checks that each endpoint with an action is really called.
 */
import type { V1Endpoint } from '../../src/contract/index.ts';
import type { ActionName } from './actions.ts';

type DockerWrite =
  `POST /${'services' | 'secrets'}/${'create' | '{id}/update'}` | `DELETE /${'services' | 'secrets'}/{id}`;

export type WritingEndpoint = Exclude<V1Endpoint, `GET ${string}`> | DockerWrite;

type Coverage = { readonly action: ActionName } | { readonly exemption: string };

const ACCESS = {
  exemption: 'It changes who may call the API, and no stack. The tests of access try every route for every role.',
};
const SETTINGS = { exemption: 'It stores a setting of the cluster that needs a server outside of it.' };
const IMAGES = { exemption: 'The explorer builds nothing, and its images come from outside.' };
const BYTES = { exemption: 'It transfers the files of a volume, which are not simulated.' };
const REPOSITORY = { exemption: "It needs a backup repository. The simulator's plan `data` backs up and restores." };
const RECOVERY = { exemption: "It follows the loss of a node or a copy, which the simulator's plan `panic` plays." };
const CLONES = { exemption: "It runs a user's command in a clone. `test/sim/clones.test.ts` does that under faults." };
const ROLLOUTS = { exemption: "It controls one service's rollout or placement, as the simulator's default plan does." };
const SCHEDULES = { exemption: "It needs a scheduled job, which the simulator's plan `automation` has." };

export const ENDPOINTS: Record<WritingEndpoint, Coverage> = {
  'POST /stacks/{name}/deploy': { action: 'release' },
  'POST /stacks/{name}/rehearse': { action: 'rehearsedRelease' },
  'POST /stacks/{name}/rollback': { action: 'rollback' },
  'POST /stacks/{name}/cancel': { action: 'cancel' },
  'POST /stacks/{name}/variables': { action: 'setVariable' },
  'POST /stacks/{name}/restore': { action: 'restoreFromTrash' },
  'DELETE /stacks/{name}': { action: 'remove' },
  'POST /stacks/{name}/previews': { exemption: '`test/sim/previews.test.ts` deploys previews under faults.' },
  'POST /stacks/{name}/drill': REPOSITORY,
  'POST /operations/restart': { action: 'restart' },
  'POST /operations/restore': { action: 'restore' },
  'POST /operations/{id}/cancel': { action: 'cancel' },
  'POST /secrets/{id}/rotate': { action: 'rotate' },
  'POST /configs/{id}/rotate': { exemption: 'It has the same handler as the rotation of a secret.' },
  'POST /trashed-payloads/{id}/restore': {
    exemption: 'A deployment or the restore of a stack brings its secrets back.',
  },
  'POST /services/{id}/run': { action: 'runOnce' },
  'POST /runs/{id}/start': { action: 'runOnce' },
  'POST /runs/{id}/renew': { action: 'runOnce' },
  'POST /services/{id}/runs': SCHEDULES,
  'POST /services/{id}/runs/stop': SCHEDULES,
  'POST /services/{id}/restart': ROLLOUTS,
  'POST /services/{id}/rebalance': ROLLOUTS,
  'POST /services/{id}/rebalance/cancel': ROLLOUTS,
  'POST /services/{id}/rollout/abort': ROLLOUTS,
  'POST /services/{id}/rollout/force': ROLLOUTS,
  'POST /services/{id}/rollout/promote': ROLLOUTS,

  'POST /local-snapshots': { action: 'takeSnapshot' },
  'POST /volume-operations/move': { action: 'move' },
  'POST /volume-records/remove': { action: 'removeVolume' },
  'POST /volume-operations/restore': RECOVERY,
  'POST /volume-operations/{id}/cancel': RECOVERY,
  'POST /volume-records/reset': RECOVERY,
  'POST /nodes/{id}/recovery': RECOVERY,
  'PUT /volume-operations/import': BYTES,
  'POST /volume-export': BYTES,
  'POST /snapshots/{id}/export': BYTES,
  'POST /clones': CLONES,
  'POST /clones/{name}/cancel': CLONES,
  'POST /clones/{name}/renew': CLONES,

  'POST /backup-repository': REPOSITORY,
  'DELETE /backup-repository': REPOSITORY,
  'POST /backup-repository/verification': REPOSITORY,
  'DELETE /backup-repository/verification': REPOSITORY,
  'POST /backups': REPOSITORY,
  'POST /backups/state': REPOSITORY,
  'POST /services/{id}/backup': REPOSITORY,
  'POST /services/{id}/backup/cancel': REPOSITORY,
  'POST /cluster-restore': REPOSITORY,
  'POST /cluster-restore/images/{id}': REPOSITORY,
  'POST /cluster-restore/start': REPOSITORY,

  'POST /images': IMAGES,
  'DELETE /images': IMAGES,
  'PUT /layers/{id}': IMAGES,
  'POST /registries': SETTINGS,
  'DELETE /registries/{id}': SETTINGS,
  'POST /destinations': SETTINGS,
  'POST /destinations/{id}/test': SETTINGS,
  'DELETE /destinations/{id}': SETTINGS,
  'POST /ingress/acme': SETTINGS,
  'POST /ingress/certificates/{id}/renew': SETTINGS,

  'POST /users': ACCESS,
  'POST /users/{id}': ACCESS,
  'DELETE /users/{id}': ACCESS,
  'POST /credentials': ACCESS,
  'DELETE /credentials/{id}': ACCESS,
  'POST /endpoint': ACCESS,
  'POST /endpoint/rotate-ca': ACCESS,
  'POST /login': ACCESS,
  'POST /login/ci': ACCESS,
  'DELETE /session': ACCESS,
  'POST /session/password': ACCESS,

  'POST /services/create': { exemption: "The simulator's default plan creates services outside of stacks." },
  'POST /services/{id}/update': { action: 'updateWithDocker' },
  'DELETE /services/{id}': { action: 'removeWithDocker' },
  'POST /secrets/create': { exemption: "The simulator's default plan creates secrets outside of stacks." },
  'POST /secrets/{id}/update': { exemption: 'It changes only labels.' },
  'DELETE /secrets/{id}': { action: 'removeWithDocker' },
};
