import { assert } from '../../../base/index.ts';
import { ID_MAPPING, NAMESPACE_RLIMITS, type NamespaceQuota } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { UNLIMITED } from '../security/rlimits.ts';
import type { OciConfig, OciMount, OciRlimit } from '../spec/oci.ts';
import {
  describeUnmappedId,
  INHERITED_NAMESPACES,
  STAGE,
  STAGED_ROOT,
  STAGED_USER_NAMESPACE,
  type StagedBind,
  type StagePlan,
  stagedCopyPath,
  toHostId,
} from './stage.ts';

/** Older kernels accept no larger group ID in `ping_group_range`. */
const MAX_PING_GROUP = 2 ** 31 - 1;

interface Sources extends Pick<StagePlan, 'bundle' | 'layerCount' | 'forbidsClones' | 'hasOwnNullDevice'> {
  readonly id: string;
  /** Whether the daemon has `CAP_SYS_RESOURCE`, which it can lack if the node is itself a container. */
  readonly mayChangeLimits: boolean;
  readonly ownersOf: (source: string) => StagedBind['owners'];
}

/**
 * Divides the config of an ordinary container into what the engine prepares, and a config with a user namespace for the rest.
 *
 * @throws {RucheError} `container-option-invalid` if the container's user has no ID in the namespace.
 */
export function withUserNamespace(
  ordinary: OciConfig,
  { id, mayChangeLimits, ownersOf, ...location }: Sources,
): { readonly config: OciConfig; readonly stage: StagePlan } {
  const { linux, root, hostname } = ordinary;
  const { uid, gid, additionalGids } = ordinary.process.user;
  const reason = describeUnmappedId([uid, gid, ...additionalGids]);
  if (reason !== undefined) throw embeddedError('container-option-invalid', { reason });
  const namespaceOf = (wanted: string) => linux.namespaces.find(({ type }) => type === wanted);
  assert(
    Object.keys(INHERITED_NAMESPACES).every(namespaceOf),
    'a container with a user namespace shares no namespace with the host',
  );

  const binds: StagedBind[] = [];
  const mounts = ordinary.mounts.map((mount): OciMount => {
    const { type, source, destination, options } = mount;
    if (type === 'sysfs' || type === 'mqueue') return bindFromStage(`${STAGE}/${type}`, destination);
    if (type !== 'bind') return mount;
    const owners = ownersOf(source);
    const path = owners === 'copied' ? stagedCopyPath(destination) : `${STAGE}/${binds.length}`;
    const isRecursive = options.includes('rbind');
    binds.push({ source, path, destination, isRecursive, readOnly: readOnlyMode(options), owners });
    return bindFromStage(path, destination);
  });
  const namespaces = [
    { type: 'user', path: STAGED_USER_NAMESPACE },
    ...linux.namespaces.filter(({ type }) => !(type in INHERITED_NAMESPACES)),
  ];
  const { rlimits } = ordinary.process;
  // runc sets the limits from outside the namespace. Without the capability, only the owner of the namespace may do that.
  const quota = mayChangeLimits || rlimits.length === 0 ? quotaOf(id, rlimits) : undefined;
  const sysctls = { ...withHostGroups(linux.sysctl), 'kernel.hostname': hostname };
  return {
    config: {
      ...ordinary,
      root: { ...root, path: STAGED_ROOT },
      hostname: '',
      mounts,
      linux: { ...linux, namespaces, sysctl: {}, uidMappings: [ID_MAPPING], gidMappings: [ID_MAPPING] },
    },
    stage: {
      ...location,
      network: namespaceOf('network')?.path,
      sysctls,
      binds,
      quota,
    },
  };
}

/** A container's ID is random, so its start serves as the key. Without the container's limits, the daemon's would cap its `ulimits`. */
function quotaOf(id: string, rlimits: readonly OciRlimit[]): NamespaceQuota {
  const entries = NAMESPACE_RLIMITS.flatMap((name) => {
    const hard = rlimits.findLast(({ type }) => type === `RLIMIT_${name.toUpperCase()}`)?.hard;
    return hard === undefined ? [] : [[name, hard === UNLIMITED ? 'unlimited' : String(hard)]];
  });
  return { key: Number.parseInt(id.slice(0, 12), 16), rlimits: Object.fromEntries(entries) };
}

/** The mount inherits the flags of its source. The kernel locks them, so runc must not try to set any. */
function bindFromStage(source: string, destination: string): OciMount {
  return { destination, type: 'bind', source, options: ['rbind', 'rprivate'] };
}

function readOnlyMode(options: readonly string[]): StagedBind['readOnly'] {
  if (options.includes('rro')) return 'recursive';
  return options.includes('ro') ? 'top' : 'no';
}

/** The host's root writes the sysctls, so the one that contains group IDs needs those of the host. */
function withHostGroups(sysctls: StagePlan['sysctls']): StagePlan['sysctls'] {
  const shift = (id: string) => String(Math.min(toHostId(Number(id)), MAX_PING_GROUP));
  return Object.fromEntries(
    Object.entries(sysctls).map(([name, value]) => [
      name,
      name.endsWith('ping_group_range') ? value.replaceAll(/\d+/g, shift) : value,
    ]),
  );
}
