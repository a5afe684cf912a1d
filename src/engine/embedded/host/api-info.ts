import type { HostFacts } from './host-info.ts';

/** What clients are told of how this machine holds its containers. */
export interface ShownHost {
  readonly cgroupVersion: 1 | 2;
  readonly canLimitSwap: boolean;
  /** In the form of `SecurityOptions` of `GET /info`. */
  readonly securityOptions: readonly string[];
}

/** Pure. A container has a cgroup namespace of its own on version 2 only, as Docker's. */
export function shownHost(host: Pick<HostFacts, 'cgroupVersion' | 'canLimitSwap' | 'appArmorProfile'>): ShownHost {
  return {
    cgroupVersion: host.cgroupVersion,
    canLimitSwap: host.canLimitSwap,
    securityOptions: [
      ...(host.appArmorProfile === undefined ? [] : ['name=apparmor']),
      'name=seccomp,profile=builtin',
      ...(host.cgroupVersion === 2 ? ['name=cgroupns'] : []),
    ],
  };
}
