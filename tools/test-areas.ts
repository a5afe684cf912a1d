// The tests that are most likely to find a bug in each area of the code. The gate prefers them after a change there.
//
// Every end-to-end test runs the whole daemon, so any of them can fail after any change. `canAffect` answers that
// question, and this table only sets priorities. `test/tidy/gate.test.ts` keeps it complete.

export interface Area {
  /** Folders of the repository. If several areas contain a file, the longest folder decides. */
  readonly folders: readonly string[];
  /** The beginnings of the names of tests, without `test/e2e/`. */
  readonly tests: readonly string[];
}

export const AREAS: readonly Area[] = [
  {
    folders: [
      'src/compose/',
      'src/control/stacks/',
      'src/cli/everyday/stack/',
      'src/cli/everyday/deploy/',
      'src/cli/shared/follow/',
    ],
    tests: [
      'services/deploy',
      'services/previews',
      'demos/ci',
      'services/run-',
      'conformance/compose',
      'ingress/releases',
      'sim-stacks',
      'test/sim/previews',
    ],
  },
  {
    folders: ['src/agent/', 'src/control/services/', 'src/control/placement/', 'src/cli/everyday/service/'],
    tests: ['services/', 'chaos/random-swarm', 'sim-one-manager', 'sim-automation', 'test/sim/regressions'],
  },
  {
    folders: ['src/control/replicas/'],
    tests: [
      'services/primary',
      'services/drain',
      'chaos/node-faults',
      'chaos/single-writer',
      'sim-budget',
      'sim-network-writer',
      'sim-single-writer',
    ],
  },
  {
    folders: [
      'src/volumes/',
      'src/control/volumes/',
      'src/control/data/',
      'src/cli/backups/',
      'src/cli/shared/volumes/',
    ],
    tests: [
      'daemon/release-data',
      'daemon/stored-formats',
      'embedded/volume-pool',
      'services/volume',
      'services/deploy-data',
      'services/data-rollback',
      'services/snapshot-databases',
      'services/dump',
      'services/stack-trash',
      'services/wordpress',
      'services/postgres',
      'services/restic',
      'services/continuous-',
      'test/sim/continuous-backups',
      'sim-continuous',
      'sim-data',
      'sim-snapshots',
      'sim-standby',
      'sim-failover',
      'sim-panic',
      'sim-outages',
      'sim-overlap',
      'test/sim/failover',
      'test/sim/volume-operations',
      'install/standby',
      'sim-network-writer',
      'sim-single-writer',
    ],
  },
  {
    folders: ['src/node/backup/', 'src/cli/setup/recovery/'],
    tests: ['cluster/backup', 'cluster/recovery', 'install/disaster', 'install/node-replacement', 'test/sim/recovery'],
  },
  { folders: ['src/ingress/', 'src/control/network/ingress/'], tests: ['ingress/'] },
  {
    folders: ['src/network/', 'src/control/network/'],
    tests: ['network/', 'chaos/random-networks', 'security/stack-isolation', 'security/network-defaults'],
  },
  {
    folders: ['src/api/access/', 'src/api/audit/', 'src/cli/access/'],
    tests: ['security/users', 'security/ci-login', 'security/read-only', 'dashboard/sso', 'dashboard/administration'],
  },
  {
    folders: ['src/ca/', 'src/rpc/'],
    tests: [
      'security/unauthenticated',
      'security/hostile-worker',
      'security/hostile-node',
      'cluster/root-rotation',
      'cluster/external-ca',
      'cluster/autolock',
    ],
  },
  {
    folders: ['src/api/', 'src/commands/', 'src/contract/', 'src/go-template/', 'src/model/'],
    tests: ['api/', 'conformance/', 'security/hostile-clients', 'cluster/upgrade'],
  },
  {
    folders: ['src/cli/', 'src/client/'],
    tests: [
      'api/ruche-cli',
      'api/top',
      'services/everyday',
      'cluster/client-failover',
      'cluster/scripted',
      'install/client',
    ],
  },
  { folders: ['src/engine/', 'src/os/'], tests: ['embedded/', 'engine/', 'security/'] },
  {
    folders: ['src/images/', 'src/distribution/'],
    tests: ['embedded/images', 'cluster/image', 'services/registry', 'security/hostile-files'],
  },
  {
    folders: ['src/manager/', 'src/node/', 'src/control/cluster/', 'src/control/runtime/'],
    tests: ['cluster/', 'chaos/', 'test/sim/', 'sim-lifecycle', 'sim-slow-heartbeats', 'sim-three-managers'],
  },
  {
    folders: ['src/raft/', 'src/replication/', 'src/store/', 'src/wal/'],
    tests: [
      'cluster/managers',
      'chaos/manager-faults',
      'chaos/slow-link',
      'daemon/corrupt',
      'daemon/disk-full',
      'test/sim/multi-manager',
      'test/sim/overload',
      'sim-three-managers',
    ],
  },
  { folders: ['src/base/', 'src/daemon/', 'src/node/disk/'], tests: ['daemon/', 'chaos/daemon'] },
  {
    folders: ['src/status/', 'src/history/', 'src/diagnostics/'],
    tests: ['cluster/history', 'cluster/notifications', 'cluster/routine', 'api/pending-reasons', 'network/doctor'],
  },
  { folders: ['src/provision/', 'packaging/'], tests: ['install/'] },
  { folders: ['src/migrate/'], tests: ['cluster/migrate'] },
  { folders: ['src/lab/', 'examples/', 'tools/demo/'], tests: ['cluster/lab', 'demos/'] },
  { folders: ['recipes/', 'src/cli/applications/recipe/'], tests: ['recipes/', 'install/node-replacement'] },
  { folders: ['web/', 'src/api/dashboard/'], tests: ['dashboard/'] },
  { folders: ['test/sim/'], tests: ['sim-'] },
];

/** Returns the area of a file, whose path is relative to the repository. Unit tests belong to no area. */
export function areaOf(file: string): Area | undefined {
  if (file.endsWith('.test.ts')) return undefined;
  const candidates = AREAS.flatMap((area) => area.folders.map((folder) => ({ area, folder })));
  const matches = candidates.filter(({ folder }) => file.startsWith(folder));
  return matches.sort((a, b) => b.folder.length - a.folder.length)[0]?.area;
}

/** Returns whether the name of a test has one of the beginnings in an area's `tests`. */
export function isNamedBy(beginnings: readonly string[], test: string): boolean {
  const name = test.replace(/^test\/e2e\//, '');
  return beginnings.some((beginning) => name.startsWith(beginning));
}

/** Returns the tests, among `tests`, of the areas of these files. */
export function testsOfAreas(files: readonly string[], tests: readonly string[]): string[] {
  const areas = new Set(files.flatMap((file) => areaOf(file) ?? []));
  const beginnings = [...areas].flatMap((area) => area.tests);
  return tests.filter((test) => isNamedBy(beginnings, test));
}
