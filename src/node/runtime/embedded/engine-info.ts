import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { release } from 'node:os';
import type { EngineInfo } from '../../../api/index.ts';
import type { EmbeddedEngine } from '../../../engine/embedded/index.ts';
import type { Images } from '../../../images/index.ts';
import { LOG_DRIVERS } from '../../../model/index.ts';
import type { NodeConfig } from '../../context.ts';

/** The engine answers from memory, so a longer delay means that it is hung. */
const DESCRIBE_TIMEOUT_MS = 5_000;

interface InfoSource {
  readonly engine: EmbeddedEngine;
  readonly images: Images;
  readonly configuration: NodeConfig;
  readonly version: string;
  readonly now: number;
}

/** Builds the `GET /info` response for the embedded engine, using the fields that Docker clients read. */
export async function embeddedInfo({ engine, images, configuration, version, now }: InfoSource): Promise<EngineInfo> {
  const node = await engine.describe(AbortSignal.timeout(DESCRIBE_TIMEOUT_MS));
  const containers = engine.listContainerSummaries({ all: true, filters: {} });
  const count = (state: string): number => containers.filter((container) => container.State === state).length;
  const running = count('running');
  const runcVersion = engine.components.find(({ Name }) => Name === 'runc')?.Version ?? '';
  return {
    ID: machineId(configuration.stateDirectory, node.Hostname ?? ''),
    Containers: containers.length,
    ContainersRunning: running,
    ContainersPaused: count('paused'),
    ContainersStopped: containers.length - running - count('paused'),
    Images: images.list().length,
    Driver: 'overlay2',
    DriverStatus: [],
    Plugins: {
      Volume: node.Engine?.Plugins?.filter(({ Type }) => Type === 'Volume').map(({ Name }) => Name),
      Network: ['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'],
      Authorization: null,
      Log: [...LOG_DRIVERS, 'none'].sort(),
    },
    MemoryLimit: true,
    SwapLimit: engine.host.canLimitSwap,
    CpuCfsPeriod: true,
    CpuCfsQuota: true,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
    IPv4Forwarding: true,
    OomKillDisable: false,
    Debug: configuration.logLevel === 'debug',
    SystemTime: new Date(now).toISOString(),
    LoggingDriver: configuration.logDriver,
    CgroupDriver: 'cgroupfs',
    CgroupVersion: String(engine.host.cgroupVersion),
    KernelVersion: release(),
    OperatingSystem: await operatingSystem(),
    OSType: 'linux',
    Architecture: node.Platform?.Architecture ?? '',
    IndexServerAddress: 'https://index.docker.io/v1/',
    RegistryConfig: registryConfig(configuration),
    NCPU: Number(node.Resources?.NanoCPUs ?? 0) / 1e9,
    MemTotal: Number(node.Resources?.MemoryBytes ?? 0),
    DockerRootDir: configuration.stateDirectory,
    Name: node.Hostname ?? '',
    Labels: configuration.labels,
    ExperimentalBuild: false,
    ServerVersion: version,
    Runtimes: Object.fromEntries(engine.components.map(({ Name }) => [Name, { path: Name }])),
    DefaultRuntime: 'runc',
    LiveRestoreEnabled: true,
    Isolation: '',
    InitBinary: 'catatonit',
    // Docker reports a commit hash here. Clients print any value, so the version is used.
    RuncCommit: { ID: runcVersion, Expected: runcVersion },
    SecurityOptions: engine.host.securityOptions,
  };
}

/** Returns the registry settings in Docker's format. Registries on loopback addresses are always insecure. */
function registryConfig({ insecureRegistries, registryMirrors: Mirrors }: NodeConfig): object {
  const { ranges = [], hosts = [] } = Object.groupBy(insecureRegistries, (entry) =>
    entry.includes('/') ? 'ranges' : 'hosts',
  );
  return {
    InsecureRegistryCIDRs: ['::1/128', '127.0.0.0/8', ...ranges],
    IndexConfigs: {
      ...Object.fromEntries(hosts.map((Name) => [Name, { Name, Mirrors: [], Secure: false, Official: false }])),
      'docker.io': { Name: 'docker.io', Mirrors, Secure: true, Official: true },
    },
    Mirrors,
  };
}

/**
 * Returns an ID that is stable for a hostname and state directory without revealing either. Like Docker's, it is a
 * UUID; it uses version 8 (custom).
 */
export function machineId(stateDirectory: string, hostname: string): string {
  const digest = createHash('sha256').update(`ruche ${hostname} ${stateDirectory}`).digest('hex');
  return digest.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*$/, '$1-$2-8$3-a$4-$5');
}

async function operatingSystem(): Promise<string> {
  const text = await readFile('/etc/os-release', 'utf8').catch(() => '');
  return /^PRETTY_NAME="?([^"\n]*)/m.exec(text)?.[1] ?? 'Linux';
}
