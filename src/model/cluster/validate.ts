import { RucheError } from '../../base/index.ts';
import { formatDuration } from '../duration.ts';
import { modelError } from '../errors.ts';
import { canonical } from '../json/canonical.ts';
import { parsePrefix } from '../network/address.ts';
import { specialRangeConflict } from '../network/special-ranges.ts';
import { isAvailability } from '../node/validate.ts';
import { DEFAULT_SUBNET_SIZE, type SwarmInitRequest, type SwarmSpec, swarmSpecSchema } from './cluster.ts';
import { checkClusterLabels, defaultSwarmSpec } from './settings.ts';

const MIN_CERTIFICATE_EXPIRY_NS = 3_600_000_000_000;
/** 100 ms. With a shorter period, a slow disk can cause three missed heartbeats, which marks the node as down. */
const MIN_HEARTBEAT_NS = 100_000_000;
const MAX_SUBNET_SIZE = 29;

/**
 * Returns the canonical spec for `POST /swarm/update`, in which omitted fields become zero. The default log driver is
 * dropped, as in Swarm. The signing certificate and key are never stored in the spec.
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

/** Returns the spec of a new swarm: the nonzero fields of the init request, merged over the defaults. */
export function initialSwarmSpec(requested: SwarmSpec, autoLockManagers = false, apiMinor?: number): SwarmSpec {
  const canonicalSpec = canonical(swarmSpecSchema, requested, apiMinor);
  const EncryptionConfig = {
    AutoLockManagers: autoLockManagers || canonicalSpec.EncryptionConfig?.AutoLockManagers === true,
  };
  return canonicalSwarmSpec({
    ...canonicalSpec,
    Orchestration: { ...defaultSwarmSpec.Orchestration, ...canonicalSpec.Orchestration },
    Raft: { ...defaultSwarmSpec.Raft, ...canonicalSpec.Raft },
    Dispatcher: { ...defaultSwarmSpec.Dispatcher, ...canonicalSpec.Dispatcher },
    CAConfig: { ...defaultSwarmSpec.CAConfig, ...canonicalSpec.CAConfig },
    EncryptionConfig,
  });
}

/**
 * Validates the body of `POST /swarm/update` and returns the spec to store. The caller must extract the signing
 * certificate and key first.
 */
export function acceptSwarmSpec(requested: SwarmSpec, apiMinor?: number): SwarmSpec {
  checkSwarmName(requested);
  checkExternalAuthorities(requested);
  checkSettings(requested);
  checkClusterLabels(requested);
  return canonicalSwarmSpec(requested, apiMinor);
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

/** Validates an init request, except for its addresses. Errors have the same status codes as Docker's (400 and 500). */
export function checkInitRequest(request: SwarmInitRequest): void {
  const spec = request.Spec ?? {};
  checkSwarmName(spec);
  const port = request.DataPathPort ?? 0;
  if (port !== 0 && (port < 1024 || port > 49_151)) throw modelError('data-path-port-invalid', { port });
  checkAddressPools(request.DefaultAddrPool ?? [], request.SubnetSize ?? 0);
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
