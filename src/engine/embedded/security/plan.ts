import { engineError } from '../../errors.ts';
import type { ContainerCreate, HostConfig } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';
import type { HostInfo } from '../host/host-info.ts';
import type { ContainerPlan } from '../spec/build.ts';
import { resolveCapabilities } from './capabilities.ts';
import { resolveUlimits } from './rlimits.ts';
import { parseSeccompProfile, resolveDefaultSeccomp, resolveSeccomp } from './seccomp.ts';

export type ProcessPrivileges = Pick<ContainerPlan, 'capabilities' | 'noNewPrivileges' | 'appArmorProfile' | 'rlimits'>;

/** Resolves the privileges of a container's processes. They apply to both the init process and `exec` processes. */
export function resolveProcessPrivileges(host: HostInfo, create: ContainerCreate): ProcessPrivileges {
  const config = create.HostConfig ?? {};
  const options = securityOptionsOf(config);
  const appArmorProfile =
    host.appArmorProfile === undefined ? undefined : (options.appArmorProfile ?? host.appArmorProfile);
  return {
    capabilities: config.Privileged
      ? resolveCapabilities(['ALL'], [], host.capabilities)
      : resolveCapabilities(config.CapAdd ?? [], config.CapDrop ?? [], host.capabilities),
    noNewPrivileges: options.noNewPrivileges,
    ...(appArmorProfile === undefined ? {} : { appArmorProfile }),
    rlimits: resolveUlimits(config.Ulimits ?? [], host.limitCeilings),
  };
}

/** Resolves a container's privileges, seccomp filter and OOM score adjustment. */
export function securityPlan(
  host: HostInfo,
  create: ContainerCreate,
): ProcessPrivileges & Pick<ContainerPlan, 'seccomp' | 'oomScoreAdj'> {
  const config = create.HostConfig ?? {};
  const privileges = resolveProcessPrivileges(host, create);
  const requested = securityOptionsOf(config).seccomp;
  const target = { capabilities: privileges.capabilities, architecture: host.architecture, kernel: host.kernel };
  const seccomp =
    requested.kind === 'default'
      ? resolveDefaultSeccomp(host.seccomp, target)
      : requested.kind === 'profile'
        ? resolveSeccomp(parseSeccompProfile(requested.text, 'this container'), target)
        : undefined;
  return {
    ...privileges,
    ...(seccomp === undefined ? {} : { seccomp }),
    oomScoreAdj: resolveOomScore(host, create),
  };
}

/** Resolves the `oom_score_adj` of a container's processes. */
export function resolveOomScore(host: HostInfo, create: ContainerCreate): number {
  const oomScoreAdj = Number(create.HostConfig?.OomScoreAdj ?? 0);
  if (oomScoreAdj < -1000 || oomScoreAdj > 1000)
    throw embeddedError('container-resources-invalid', {
      reason: `Invalid value ${oomScoreAdj}, range for oom score adj is [-1000, 1000]`,
    });
  // Lowering the score below the daemon's own requires CAP_SYS_RESOURCE. A score of 0 means that none was requested.
  const minScore = host.capabilities.has('CAP_SYS_RESOURCE') ? -1000 : host.ownOomScoreAdj;
  if (oomScoreAdj !== 0 && oomScoreAdj < minScore)
    throw embeddedError('container-resources-invalid', {
      reason: `oom score adj ${oomScoreAdj} is below ${minScore}, the minimum on this node: raise it, or run the daemon with CAP_SYS_RESOURCE`,
    });
  return Math.max(oomScoreAdj, minScore);
}

/** A privileged container is unconfined, unless it names a profile. */
function securityOptionsOf({ Privileged, SecurityOpt = [] }: HostConfig): SecurityOptions {
  return parseSecurityOptions([...(Privileged ? ['seccomp=unconfined', 'apparmor=unconfined'] : []), ...SecurityOpt]);
}

/** The parsed form of `HostConfig.SecurityOpt`. */
export interface SecurityOptions {
  readonly noNewPrivileges: boolean;
  /** `default`, `unconfined`, or the text of a profile in Docker's format. */
  readonly seccomp: { readonly kind: 'default' | 'unconfined' } | { readonly kind: 'profile'; readonly text: string };
  /** If absent, the default profile applies on hosts with AppArmor. */
  readonly appArmorProfile?: string;
}

/** Parses `--security-opt` values, separated by `=` or the legacy `:`. SELinux labels are rejected as unsupported. */
export function parseSecurityOptions(options: readonly string[]): SecurityOptions {
  let parsed: SecurityOptions = { noNewPrivileges: false, seccomp: { kind: 'default' } };
  for (const option of options) {
    const [, name = option, value] = /^([a-z-]+)[=:]([\s\S]*)$/.exec(option) ?? [];
    if (name === 'no-new-privileges' && (value === undefined || value === 'true' || value === 'false'))
      parsed = { ...parsed, noNewPrivileges: value !== 'false' };
    else if (name === 'seccomp' && value)
      parsed = {
        ...parsed,
        seccomp:
          value === 'unconfined'
            ? { kind: 'unconfined' }
            : value === 'builtin'
              ? { kind: 'default' }
              : { kind: 'profile', text: value },
      };
    else if (name === 'apparmor' && value) parsed = { ...parsed, appArmorProfile: value };
    else if (name === 'label' && value === 'disable') continue;
    else if (name === 'label') throw engineError('engine-selinux-disabled');
    else throw embeddedError('container-security-option-invalid', { option });
  }
  return parsed;
}
