import { type Difference, newerApiReason, notImplemented, rejectedAsInvalid, versionHeader } from './difference.ts';

const invalidSpecReason = 'improvement: Docker accepts specs that can never work';

const create = (...names: readonly string[]) => names.map((name) => `service create: ${name}`);

/** The mismatches for a call on a service that Ruche refused to create. */
const neverCreated = ['status: expected 200 got 404', /^message: .*service \S+ not found/, /^contentType: /];

const creation: readonly Difference[] = [
  {
    group: 'service-create',
    calls: create(
      'limits below reservations',
      'network host with alias',
      'log driver unknown',
      'every container field',
    ),
    expectedMismatches: [/^\.Warnings: extra /],
    reason: 'improvement: Ruche warns about settings that will not work as intended',
  },
  {
    group: 'service-create',
    calls: create(
      'ports too large',
      'ports target 0',
      'ports no target',
      'limit pids negative',
      'named generic resource',
      'generic discrete negative',
      'RollbackConfig delay negative',
      'RollbackConfig monitor negative',
      'RollbackConfig ratio negative',
      'RollbackConfig ratio above 1',
      'mount no target',
      'mount relative target',
      'mount target root',
      'mount no type',
      'mount bind relative source',
      'mount bind no source',
      'mount bind with VolumeOptions',
      'mount tmpfs with source',
      'mount tmpfs negative size',
      'mount volume slash source',
      'env no equals',
      'hosts bad',
      'user empty groups',
      'stop grace negative',
      'isolation bad',
      'mounts of each type',
      'stop signal bad',
      'dns bad',
      'sysctl bad',
      'ulimit soft above hard',
      'ulimit unknown name',
      'capability unknown',
      'isolation hyperv',
      'healthcheck test unknown kind',
    ),
    expectedMismatches: rejectedAsInvalid,
    reason: invalidSpecReason,
  },
  {
    group: 'service-create',
    calls: ['service inspect: mounts of each type', 'service delete: mounts of each type'],
    expectedMismatches: neverCreated,
    reason: `${invalidSpecReason}; this one has the volume option "o" without a device`,
  },
  {
    group: 'configs',
    calls: [...create('config ref: runtime only'), 'config delete: service with runtime config'],
    expectedMismatches: [...rejectedAsInvalid, ...neverCreated],
    reason: 'improvement: Docker accepts a runtime config without a credential spec, and then does not use it',
  },
  {
    group: 'service-create',
    calls: create('mount npipe', 'mount npipe good'),
    expectedMismatches: notImplemented,
    reason: 'named pipes exist on Windows only',
  },
  {
    group: 'service-create',
    calls: ['service inspect: every container field'],
    expectedMismatches: [/^\.Endpoint\.Spec\.Mode: extra "dnsrr"$/],
    reason: 'Docker shows the endpoint only after allocation, which this request precedes; Ruche shows it immediately',
    mayMatch: true,
  },
];

const updates: readonly Difference[] = [
  {
    group: 'service-update',
    calls: ['service inspect: web after same spec'],
    expectedMismatches: ['.PreviousSpec.Mode.Replicated.Replicas: expected 2 got 1'],
    reason: 'improvement: an update that changes nothing keeps the previous spec',
  },
  {
    group: 'service-update',
    calls: ['tasks list: web after label only (no new tasks)'],
    expectedMismatches: [': 3 items expected, got 2'],
    reason: 'a scaled-down task stops within two seconds in Docker but immediately in Ruche, so it is no longer listed',
    mayMatch: true,
  },
];

const taskCalls: readonly Difference[] = [
  {
    group: 'tasks',
    calls: [/^service logs: (stdout|tail [01a]|details|timestamps|follow)/, 'task logs'],
    expectedMismatches: ['contentType: expected  got application/vnd.docker.raw-stream', versionHeader],
    reason: `newer engines send the content type of a log stream, even to API 1.41 clients; ${newerApiReason}`,
  },
  {
    group: 'service-delete',
    calls: ['service delete: by id prefix'],
    expectedMismatches: [versionHeader],
    reason: newerApiReason,
  },
  {
    group: 'service-delete',
    calls: ['tasks list: tasks of deleted job services stay'],
    expectedMismatches: ['.jobTasksLeft: expected true got false', '.states: 2 items expected, got 0'],
    reason: 'improvement: Docker keeps the tasks of a removed job forever, and their containers keep running',
  },
];

/** Differences in the service and task groups. */
export const serviceDifferences: readonly Difference[] = [...creation, ...updates, ...taskCalls];
