/** The table of what each rule does for each origin. See docs/design/admission.md. */

import { changeDuringUpgrade } from './data-upgrade.ts';
import { droppedDatabaseLabels, unsharedReplicas } from './databases.ts';
import { droppedGuards, strippedGuards } from './guards.ts';
import { droppedImplicitVolumes, droppedLocations } from './mounts.ts';
import { type Exemption, exempt, type Origin } from './origin.ts';
import { openedPorts, portsBypassingRoutes, portsOfUnknownImage } from './ports.ts';
import { droppedProtection } from './protection.ts';
import { replacedData } from './replaced-data.ts';
import type { Check } from './rule.ts';
import { secondServers, unacceptedOverlap } from './second-servers.ts';
import { returningSecrets, undoneRotations } from './secrets.ts';
import { droppedValues } from './variables.ts';

/**
 * What follows from a violation:
 *
 * - `keep`: the write goes on with what the service has, and says so. If that is impossible, it asks or fails.
 * - `ask`: the write needs the user to accept the violation by its name.
 * - `refuse`: the write fails, and says which line would allow it.
 */
type Answer = 'keep' | 'ask' | 'refuse' | Exemption;
type Answers = Readonly<Record<Origin, Answer>>;

export interface ServiceRule {
  readonly name: string;
  readonly check: Check;
  readonly on: Answers;
}

/** The findings of a rule about a whole revision have their own severities. */
type RevisionAnswers = Readonly<Record<Origin, 'apply' | Exemption>>;

/** The check of such a rule needs a plan, which this area cannot import. The planner supplies it under the rule's name. */
export interface RevisionRule<Name extends string = RevisionRuleName> {
  readonly name: Name;
  readonly check: 'revision';
  readonly on: RevisionAnswers;
}

const noServices = exempt('a removal leaves no service');

/** The origins whose spec no user has written. */
const derived = {
  restore: exempt('the stack has no services, and gets back what it had'),
  clone: exempt('a clone is a sealed copy, which has no earlier state'),
  removal: noServices,
  run: exempt('a one-off task is a new service without routes, ports and protection'),
  restart: exempt('only the counter of forced updates changes'),
  rotation: exempt('only the version of a secret or config changes'),
  watch: exempt('only the image changes'),
  rollout: exempt('the revision was admitted when it was submitted, and an automatic rollback only undoes it'),
} as const;

const asInSwarm = exempt("tools for Swarm rely on its behavior for the services that only Docker's API has written");
const disposable = exempt('the data and the secrets of a preview are disposable');
const earlierSpec = exempt('the service has already run with this spec, or the rollback has put this into it');
const planningStep = exempt('a planning step decides this from the files and the images');
const duringDeployment = exempt('no other revision starts during the deployment that upgrades the data');

/** The answers for something that a stack has. A file must give it up explicitly, and anything else keeps it. */
const possession: Answers = {
  ...derived,
  deploy: 'refuse',
  preview: 'refuse',
  rollback: 'keep',
  docker: 'keep',
  'docker-rollback': 'keep',
  swarm: asInSwarm,
  'swarm-rollback': asInSwarm,
};

/** Returns the answers for a rule that gives an update through Docker's API what a deployment gets from its plan. */
function withoutPlan(answer: Answer): Answers {
  return {
    ...derived,
    deploy: planningStep,
    preview: planningStep,
    rollback: earlierSpec,
    docker: answer,
    'docker-rollback': earlierSpec,
    swarm: answer,
    'swarm-rollback': earlierSpec,
  };
}

const readsNoImage = exempt('only a deployment reads images');

const noRevision = exempt("the write makes no revision, so the rules of one service and the node's checks cover it");
const passedEarlier = exempt('the files passed this rule when they were deployed, and it must not block a way back');
const newRevision = exempt('a deployment returns to no earlier revision');
const sealedCopy = exempt('a clone copies services that have passed this rule');

const everyRevision: RevisionAnswers = {
  deploy: 'apply',
  preview: 'apply',
  rollback: 'apply',
  restore: 'apply',
  clone: 'apply',
  removal: 'apply',
  docker: noRevision,
  'docker-rollback': noRevision,
  swarm: noRevision,
  'swarm-rollback': noRevision,
  run: derived.run,
  restart: derived.restart,
  rotation: derived.rotation,
  watch: derived.watch,
  rollout: derived.rollout,
};

const newFiles: RevisionAnswers = {
  ...everyRevision,
  rollback: passedEarlier,
  restore: passedEarlier,
  clone: sealedCopy,
  removal: noServices,
};

const earlierRevisions: RevisionAnswers = {
  ...everyRevision,
  deploy: newRevision,
  preview: newRevision,
  clone: sealedCopy,
  removal: noServices,
};

/** The order matters, because each rule sees what the earlier ones have kept. The rules of a whole revision therefore come last. */
export const RULES = [
  {
    name: 'data-upgrade',
    check: changeDuringUpgrade,
    on: {
      ...derived,
      deploy: duringDeployment,
      preview: duringDeployment,
      rollback: duringDeployment,
      docker: 'refuse',
      'docker-rollback': 'refuse',
      swarm: 'refuse',
      'swarm-rollback': 'refuse',
      restart: 'refuse',
    },
  },
  { name: 'implicit-volumes', check: droppedImplicitVolumes, on: withoutPlan('keep') },
  { name: 'mounted-data', check: replacedData, on: { ...possession, preview: disposable, docker: 'refuse' } },
  { name: 'database-labels', check: droppedDatabaseLabels, on: withoutPlan('keep') },
  { name: 'protection', check: droppedProtection, on: { ...possession, preview: disposable, swarm: 'keep' } },
  {
    name: 'overlap',
    check: unacceptedOverlap,
    on: { ...withoutPlan('refuse'), deploy: 'refuse', preview: disposable, swarm: asInSwarm },
  },
  { name: 'shared-replicas', check: unsharedReplicas, on: withoutPlan('keep') },
  {
    name: 'second-servers',
    check: secondServers,
    on: { ...withoutPlan('refuse'), deploy: 'refuse', preview: 'refuse' },
  },
  { name: 'declared-locations', check: droppedLocations, on: withoutPlan('keep') },
  { name: 'guards', check: droppedGuards, on: possession },
  { name: 'stripped-paths', check: strippedGuards, on: { ...possession, docker: 'refuse' } },
  { name: 'closed-ports', check: openedPorts, on: { ...possession, docker: 'refuse' } },
  {
    name: 'unknown-image',
    check: portsOfUnknownImage,
    on: { ...withoutPlan(readsNoImage), deploy: 'ask', preview: exempt('a preview publishes no port') },
  },
  { name: 'route-bypass', check: portsBypassingRoutes, on: withoutPlan('refuse') },
  { name: 'rotations', check: undoneRotations, on: withoutPlan('keep') },
  { name: 'newest-secrets', check: returningSecrets, on: { ...possession, deploy: 'ask', preview: disposable } },
  { name: 'supplied-values', check: droppedValues, on: { ...withoutPlan('refuse'), swarm: asInSwarm } },

  { name: 'project', check: 'revision', on: { ...newFiles, preview: disposable } },
  { name: 'unread-images', check: 'revision', on: { ...newFiles, preview: disposable } },
  { name: 'anonymous-volumes', check: 'revision', on: newFiles },
  { name: 'scratch-databases', check: 'revision', on: newFiles },
  { name: 'added-writers', check: 'revision', on: newFiles },
  { name: 'impossible-dumps', check: 'revision', on: newFiles },
  { name: 'partial-handovers', check: 'revision', on: newFiles },
  { name: 'existing-volumes', check: 'revision', on: newFiles },
  { name: 'data-moves', check: 'revision', on: newFiles },
  { name: 'ignored-host-files', check: 'revision', on: newFiles },
  { name: 'database-files', check: 'revision', on: everyRevision },
  { name: 'hostnames', check: 'revision', on: newFiles },
  { name: 'copied-passwords', check: 'revision', on: newFiles },
  { name: 'hidden-files', check: 'revision', on: newFiles },
  { name: 'connections', check: 'revision', on: newFiles },
  { name: 'volume-options', check: 'revision', on: newFiles },
  { name: 'engine-names', check: 'revision', on: newFiles },
  { name: 'ipv6-clients', check: 'revision', on: newFiles },
  { name: 'unprotected-data', check: 'revision', on: newFiles },
  { name: 'inherited-dumps', check: 'revision', on: newFiles },
  { name: 'unusable-data', check: 'revision', on: everyRevision },
  { name: 'second-writers', check: 'revision', on: everyRevision },
  { name: 'unused-data', check: 'revision', on: everyRevision },
  { name: 'empty-variables', check: 'revision', on: newFiles },
  { name: 'missing-images', check: 'revision', on: earlierRevisions },
  { name: 'converted-data', check: 'revision', on: earlierRevisions },
  { name: 'repeated-runs', check: 'revision', on: earlierRevisions },
  { name: 'writable-copies', check: 'revision', on: earlierRevisions },
  { name: 'regrouping', check: 'revision', on: everyRevision },
] as const satisfies ReadonlyArray<ServiceRule | RevisionRule<string>>;

export type RevisionRuleName = Extract<(typeof RULES)[number], { check: 'revision' }>['name'];

export const SERVICE_RULES: readonly ServiceRule[] = RULES.filter((rule) => rule.check !== 'revision');
export const REVISION_RULES: readonly RevisionRule[] = RULES.filter((rule) => rule.check === 'revision');
