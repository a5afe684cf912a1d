/** The table of what each rule does for each origin. See docs/design/admission.md. */

import { changeDuringUpgrade } from './data-upgrade.ts';
import { droppedDatabaseLabels, overlappingServers, replicasOfDatabase, unsharedReplicas } from './databases.ts';
import { droppedImplicitVolumes, droppedLocations, replacedDirectories } from './mounts.ts';
import { type Exemption, exempt, type Origin } from './origin.ts';
import { portsBypassingRoutes } from './ports.ts';
import { droppedProtection } from './protection.ts';
import type { Check } from './rule.ts';

/**
 * What follows from a violation:
 *
 * - `keep`: the write goes on with what the service has, and says so.
 * - `refuse`: the write fails.
 */
type Answer = 'keep' | 'refuse' | Exemption;

export interface Rule {
  readonly name: string;
  readonly check: Check;
  readonly on: Readonly<Record<Origin, Answer>>;
}

/** The origins whose spec no user has written. */
const derived = {
  clone: exempt('a clone is a sealed copy, which has no earlier state'),
  run: exempt('a one-off task is a new service without routes, ports and protection'),
  restart: exempt('only the counter of forced updates changes'),
  rotation: exempt('only the version of a secret or config changes'),
  watch: exempt('only the image changes'),
  rollout: exempt('the revision was admitted when it was submitted, and an automatic rollback only undoes it'),
} as const;

const earlierSpec = exempt('the service has already run with this spec');

/** The origins that return to a spec. */
const returning = { rollback: earlierSpec, restore: earlierSpec, 'docker-rollback': earlierSpec } as const;

const planningStep = exempt('a planning step decides this from the files and the images');
const restoredSpec = exempt('the spec that a rollback restores has them already');
const duringDeployment = exempt('no other revision or operation starts during the deployment that upgrades the data');

/** The order matters, because each rule sees what the earlier ones have kept. */
export const RULES: readonly Rule[] = [
  {
    name: 'data-upgrade',
    check: changeDuringUpgrade,
    on: {
      ...derived,
      deploy: duringDeployment,
      rollback: duringDeployment,
      restore: duringDeployment,
      docker: 'refuse',
      'docker-rollback': 'refuse',
      restart: 'refuse',
    },
  },
  {
    name: 'project-directories',
    check: replacedDirectories,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'refuse' },
  },
  {
    name: 'implicit-volumes',
    check: droppedImplicitVolumes,
    on: {
      ...derived,
      deploy: planningStep,
      rollback: restoredSpec,
      restore: restoredSpec,
      docker: 'keep',
      'docker-rollback': restoredSpec,
    },
  },
  {
    name: 'database-labels',
    check: droppedDatabaseLabels,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'keep' },
  },
  {
    name: 'protection',
    check: droppedProtection,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'keep' },
  },
  {
    name: 'database-overlap',
    check: overlappingServers,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'refuse' },
  },
  {
    name: 'shared-replicas',
    check: unsharedReplicas,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'keep' },
  },
  {
    name: 'database-replicas',
    check: replicasOfDatabase,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'refuse' },
  },
  {
    name: 'declared-locations',
    check: droppedLocations,
    on: { ...derived, ...returning, deploy: planningStep, docker: 'keep' },
  },
  {
    name: 'route-bypass',
    check: portsBypassingRoutes,
    on: {
      ...derived,
      ...returning,
      deploy: exempt('only the files show whether a port names the address 0.0.0.0, so their translation decides'),
      docker: 'refuse',
    },
  },
];
