import { RucheError } from '../../base/index.ts';
import { formatDuration } from '../duration.ts';
import { modelError } from '../errors.ts';
import { canonical } from '../json/canonical.ts';
import { parsePrefix } from '../network/address.ts';
import { specialMeaning } from '../network/special-ranges.ts';
import { isAvailability } from '../node/validate.ts';
import { DEFAULT_SUBNET_SIZE, type SwarmInitRequest, type SwarmSpec, swarmSpecSchema } from './cluster.ts';
import { checkClusterLabels, defaultSwarmSpec } from './settings.ts';

const MIN_CERTIFICATE_EXPIRY_NS = 3_600_000_000_000;
/** 100 ms: three shorter ones pass while a disk is slow, and the node counts as down. */
const MIN_HEARTBEAT_NS = 100_000_000;
const MAX_SUBNET_SIZE = 29;

/**
 * The settings of a swarm as `POST /swarm/update` replaces them: what is left out becomes zero. The default log driver is forgotten,
 * as in Swarm, and a signing certificate and key never become part of the spec.
 */
export function canonicalSwarmSpec(spec: SwarmSpec, apiMinor?: number): SwarmSpec {
  const { TaskDefaults: _, CAConfig = {}, ...rest } = canonical(swarmSpecSchema, spec, apiMinor);
  const { SigningCACert: _certificate, SigningCAKey: _key, ...shownCa } = CAConfig;
  return canonical(swarmSpecSchema, {
    ...rest,
    CAConfig: shownCa,
    Name: 'default',
    Orchestration: { TaskHistoryRetentionLimit: rest.Orchestration?.TaskHistoryRetentionLimit ?? 0 },
    Raft: { ...rest.Raft, KeepOldSnapshots: rest.Raft?.KeepOldSnapshots ?? 0 },
  });
}

/** The settings of a new swarm: what init gives and is not zero, over the defaults. */
export function initialSwarmSpec(given: SwarmSpec, autoLockManagers = false, apiMinor?: number): SwarmSpec {
  const bare = canonical(swarmSpecSchema, given, apiMinor);
  const EncryptionConfig = { AutoLockManagers: autoLockManagers || bare.EncryptionConfig?.AutoLockManagers === true };
  return canonicalSwarmSpec({
    ...bare,
    Orchestration: { ...defaultSwarmSpec.Orchestration, ...bare.Orchestration },
    Raft: { ...defaultSwarmSpec.Raft, ...bare.Raft },
    Dispatcher: { ...defaultSwarmSpec.Dispatcher, ...bare.Dispatcher },
    CAConfig: { ...defaultSwarmSpec.CAConfig, ...bare.CAConfig },
    EncryptionConfig,
  });
}

/** A swarm's settings as `POST /swarm/update` stores them. The signing certificate and key are the caller's to take out before. */
export function acceptSwarmSpec(sent: SwarmSpec, apiMinor?: number): SwarmSpec {
  checkSwarmName(sent);
  checkExternalAuthorities(sent);
  checkSettings(sent);
  checkClusterLabels(sent);
  return canonicalSwarmSpec(sent, apiMinor);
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
  // Recorded: Docker answers this even when both are there but the certificate is none.
  if (SigningCAKey !== '' && !SigningCACert.includes('-----BEGIN')) throw modelError('signing-certificate-missing');
  const heartbeat = spec.Dispatcher?.HeartbeatPeriod ?? 0;
  if (heartbeat < 0) throw modelError('heartbeat-negative');
  if (heartbeat !== 0 && heartbeat < MIN_HEARTBEAT_NS) {
    const what = `a heartbeat period of ${formatDuration(heartbeat)} is too short for nodes to keep`;
    throw modelError('never-works', { what: `${what}: use ${formatDuration(MIN_HEARTBEAT_NS)} or more` });
  }
}

/** Refuses what init refuses of a request besides its addresses, with the statuses of Docker (400 and 500). */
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
    throw modelError('init-settings-refused', { why: cause.message, cause });
  }
}

function checkAddressPools(pools: readonly string[], subnetSize: number): void {
  const size = subnetSize === 0 ? DEFAULT_SUBNET_SIZE : subnetSize;
  for (const pool of pools) {
    const prefix = parsePrefix(pool);
    if (prefix === undefined) throw modelError('address-pool-invalid', { pool });
    if (size > MAX_SUBNET_SIZE) throw modelError('subnet-size-invalid', { size });
    if (prefix.length > size) throw modelError('address-pool-too-small', { pool, size });
    const meaning = specialMeaning(prefix);
    if (meaning !== undefined) throw modelError('never-works', { what: `default address pool ${pool} ${meaning}` });
  }
}
