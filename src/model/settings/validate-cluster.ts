import { RucheError } from '../../base/index.ts';
import { parsePrefix } from '../address/address.ts';
import { specialRangeConflict } from '../address/special-ranges.ts';
import {
  type Cluster,
  DEFAULT_ADDRESS_POOL,
  DEFAULT_SUBNET_SIZE,
  type SwarmInitRequest,
  type SwarmSpec,
  swarmSpecSchema,
} from '../cluster/cluster.ts';
import { formatDuration } from '../duration.ts';
import { modelError } from '../errors.ts';
import { checkProxySettings } from '../ingress/settings.ts';
import { canonical } from '../json/canonical.ts';
import { checkLabels } from '../labels/check.ts';
import { defaultSwarmSpec } from './cluster-settings.ts';
import { isAvailability } from './validate-node.ts';

const MIN_CERTIFICATE_EXPIRY_NS = 3_600_000_000_000;
/** 100 ms. With a shorter period, a slow disk can cause three missed heartbeats, which marks the node as down. */
const MIN_HEARTBEAT_NS = 100_000_000;
const MAX_SUBNET_SIZE = 29;

/**
 * Returns the canonical spec for `POST /swarm/update`, in which omitted fields become zero. The signing certificate
 * and key are never stored in the spec.
 */
export function canonicalSwarmSpec(spec: SwarmSpec, apiMinor?: number): SwarmSpec {
  const { TaskDefaults: _, CAConfig = {}, ...rest } = canonical(swarmSpecSchema, spec, apiMinor);
  const { SigningCACert: _certificate, SigningCAKey: _key, ...publicCaConfig } = CAConfig;
  return canonical(swarmSpecSchema, {
    ...rest,
    CAConfig: publicCaConfig,
    Name: 'default',
    Orchestration: { TaskHistoryRetentionLimit: rest.Orchestration?.TaskHistoryRetentionLimit ?? 0 },
    Raft: { ...rest.Raft, KeepOldSnapshots: rest.Raft?.KeepOldSnapshots ?? 0 },
  });
}

/**
 * Returns the spec that results from an init request: its nonzero fields, merged over `base`. That is the current spec
 * for `--force-new-cluster`. Autolock stays enabled if it is in `base`, because a request cannot omit that field.
 */
export function initialSwarmSpec(
  requested: SwarmSpec,
  autoLockManagers = false,
  apiMinor?: number,
  base: SwarmSpec = defaultSwarmSpec,
): SwarmSpec {
  const canonicalSpec = canonical(swarmSpecSchema, requested, apiMinor);
  const EncryptionConfig = {
    AutoLockManagers: autoLockManagers || [canonicalSpec, base].some((spec) => spec.EncryptionConfig?.AutoLockManagers),
  };
  return canonicalSwarmSpec({
    ...base,
    ...canonicalSpec,
    Labels: { ...base.Labels, ...canonicalSpec.Labels },
    Orchestration: { ...base.Orchestration, ...canonicalSpec.Orchestration },
    Raft: { ...base.Raft, ...canonicalSpec.Raft },
    Dispatcher: { ...base.Dispatcher, ...canonicalSpec.Dispatcher },
    CAConfig: { ...base.CAConfig, ...canonicalSpec.CAConfig },
    EncryptionConfig,
  });
}

/**
 * Validates the body of `POST /swarm/update` and returns the spec to store. The caller must extract the signing
 * certificate and key first.
 */
export function acceptSwarmSpec(requested: SwarmSpec, apiMinor?: number): SwarmSpec {
  checkSwarmName(requested);
  checkTaskDefaults(requested);
  checkExternalAuthorities(requested);
  checkSettings(requested);
  checkRaftTicks(requested);
  checkLabels(requested.Labels, 'cluster');
  checkProxySettings(requested);
  return canonicalSwarmSpec(requested, apiMinor);
}

/** Docker accepts a default log driver and then ignores it. */
function checkTaskDefaults({ TaskDefaults }: SwarmSpec): void {
  const { Name = '', Options = {} } = TaskDefaults?.LogDriver ?? {};
  if (Name !== '' || Object.keys(Options).length > 0)
    throw modelError('spec-unusable', {
      reason: 'TaskDefaults.LogDriver is not supported: set --log-driver on each service instead',
    });
}

function checkSwarmName(spec: SwarmSpec): void {
  if ((spec.Name ?? '') !== '' && spec.Name !== 'default') throw modelError('swarm-name-invalid');
}

function checkExternalAuthorities(spec: SwarmSpec): void {
  for (const { Protocol: protocol = '' } of spec.CAConfig?.ExternalCAs ?? []) {
    if (protocol.toLowerCase() !== 'cfssl') throw modelError('external-ca-protocol', { value: protocol });
  }
}

function checkSettings(spec: SwarmSpec): void {
  const { NodeCertExpiry = 0, SigningCAKey = '', SigningCACert = '' } = spec.CAConfig ?? {};
  if (NodeCertExpiry !== 0 && NodeCertExpiry < MIN_CERTIFICATE_EXPIRY_NS)
    throw modelError('certificate-expiry-too-short');
  // Docker also returns this error when both are present but the certificate is invalid (recorded behavior).
  if (SigningCAKey !== '' && !SigningCACert.includes('-----BEGIN')) throw modelError('signing-certificate-missing');
  const heartbeat = spec.Dispatcher?.HeartbeatPeriod ?? 0;
  if (heartbeat < 0) throw modelError('heartbeat-negative');
  if (heartbeat !== 0 && heartbeat < MIN_HEARTBEAT_NS) {
    const problem = `a heartbeat period of ${formatDuration(heartbeat)} is too short`;
    throw modelError('spec-unusable', { reason: `${problem}: use ${formatDuration(MIN_HEARTBEAT_NS)} or more` });
  }
}

/** Docker stores other values and ignores them. Ruche rejects them, because its Raft timing is fixed too. */
function checkRaftTicks(spec: SwarmSpec): void {
  for (const field of ['ElectionTick', 'HeartbeatTick'] as const) {
    const [value, fixed] = [spec.Raft?.[field] ?? 0, defaultSwarmSpec.Raft?.[field]];
    if (value !== 0 && value !== fixed)
      throw modelError('spec-unusable', { reason: `Raft.${field} cannot be changed: omit it or set it to ${fixed}` });
  }
}

/** Validates an init request, except for its addresses. Errors have the same status codes as Docker's (400 and 500). */
export function checkInitRequest(request: SwarmInitRequest): void {
  const spec = request.Spec ?? {};
  checkSwarmName(spec);
  checkTaskDefaults(spec);
  checkRaftTicks(spec);
  checkLabels(spec.Labels, 'cluster');
  checkProxySettings(spec);
  const port = request.DataPathPort ?? 0;
  if (port !== 0 && (port < 1024 || port > 49_151)) throw modelError('data-path-port-invalid', { port });
  const { DefaultAddrPool: pools = [], SubnetSize = 0 } = request;
  checkAddressPools(pools.length > 0 ? pools : DEFAULT_ADDRESS_POOL, SubnetSize);
  const availability: string = request.Availability ?? '';
  if (availability !== '' && !isAvailability(availability))
    throw modelError('init-availability', { value: availability });
  try {
    checkExternalAuthorities(spec);
    checkSettings(spec);
  } catch (cause) {
    if (!(cause instanceof RucheError)) throw cause;
    throw modelError('init-settings-invalid', { reason: cause.message, cause });
  }
}

/** Rejects the options of `--force-new-cluster` that would change settings on which existing networks depend. */
export function checkForceNewClusterRequest(request: SwarmInitRequest, cluster: Cluster): void {
  const { DefaultAddrPool: pools = [], SubnetSize = 0, DataPathPort = 0 } = request;
  const requireUnchanged = (option: string, requested: string | number, current: string | number): void => {
    if (requested === current) return;
    const reason = `--force-new-cluster cannot change ${option}, because the existing networks depend on it: omit the option or set it to ${current}`;
    throw modelError('spec-unusable', { reason });
  };
  if (pools.length > 0) requireUnchanged('--default-addr-pool', pools.join(), cluster.DefaultAddrPool.join());
  // The Docker CLI sends the default size if the option is omitted.
  if (SubnetSize !== 0 && SubnetSize !== DEFAULT_SUBNET_SIZE)
    requireUnchanged('--default-addr-pool-mask-length', SubnetSize, cluster.SubnetSize);
  if (DataPathPort !== 0) requireUnchanged('--data-path-port', DataPathPort, cluster.DataPathPort);
}

function checkAddressPools(pools: readonly string[], subnetSize: number): void {
  const size = subnetSize === 0 ? DEFAULT_SUBNET_SIZE : subnetSize;
  for (const pool of pools) {
    const prefix = parsePrefix(pool);
    if (prefix === undefined) throw modelError('address-pool-invalid', { pool });
    if (size > MAX_SUBNET_SIZE) throw modelError('subnet-size-invalid', { size });
    if (prefix.length > size) throw modelError('address-pool-too-small', { pool, size });
    const conflict = specialRangeConflict(prefix);
    if (conflict !== undefined)
      throw modelError('spec-unusable', { reason: `default address pool ${pool} ${conflict}` });
  }
}
