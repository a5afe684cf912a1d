import { compareText } from '../../base/index.ts';
import { type ContainerSpec, type Healthcheck, parseDuration } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import { resolvePath } from '../files.ts';
import type { ComposeService } from '../load/schema.ts';
import { itemsOf, textOf } from '../load/tree.ts';
import { requireTrustedTree } from '../load/trust.ts';
import { compact, cut, unlessEmpty } from '../records.ts';
import type { ContainerOptions } from './container-options.ts';
import type { Place } from './context.ts';
import { hookLabels } from './hooks.ts';
import { translateOptions } from './options.ts';
import { readContent } from './payloads.ts';
import { templateField } from './templates.ts';

type Privileges = NonNullable<ContainerSpec['Privileges']>;

const MAX_SECCOMP_PROFILE_BYTES = 256 * 1024;
const selinuxFields = new Map([
  ['user', 'User'],
  ['role', 'Role'],
  ['type', 'Type'],
  ['level', 'Level'],
]);

/** Converts a duration of the model to nanoseconds. */
export function nanoseconds(duration: string | undefined): number | undefined {
  return duration === undefined ? undefined : parseDuration(duration);
}

/** Translates the keys that describe the container, except for its image and its files. It completes `options`. */
export function translateContainer(service: ComposeService, options: ContainerOptions, place: Place): ContainerSpec {
  const { hostname, dns, dns_search, dns_opt } = service;
  const environment = Object.entries(service.environment ?? {}).map(([name, value]) =>
    value === null ? name : `${name}=${templateField(value, place.key('environment', name))}`,
  );
  const ulimits = Object.entries(service.ulimits ?? {})
    .sort(([a], [b]) => compareText(a, b))
    .map(([Name, limit]) =>
      typeof limit === 'number' ? { Name, Soft: limit, Hard: limit } : { Name, Soft: limit.soft, Hard: limit.hard },
    );
  const Privileges = translateSecurityOptions(service.security_opt ?? [], options, place.key('security_opt'));
  translateOptions(service, options, place);
  return compact<ContainerSpec>({
    Labels: place.translation.labels({ ...service.labels, ...options.labels(), ...hookLabels(service, place) }),
    ...translateCommand(service, place),
    Hostname: hostname && templateField(hostname, place.key('hostname')),
    Env: unlessEmpty(environment.sort()),
    Dir: service.working_dir,
    User: service.user,
    Groups: service.group_add && [...service.group_add],
    Privileges,
    Init: service.init,
    StopSignal: service.stop_signal,
    TTY: service.tty,
    OpenStdin: service.stdin_open,
    ReadOnly: service.read_only,
    StopGracePeriod: nanoseconds(service.stop_grace_period),
    Healthcheck: service.healthcheck && translateHealthcheck(service.healthcheck),
    Hosts: unlessEmpty(translateHosts(place.key('extra_hosts'))),
    DNSConfig: unlessEmpty(
      compact<NonNullable<ContainerSpec['DNSConfig']>>({
        Nameservers: dns && [...dns],
        Search: dns_search && [...dns_search],
        Options: dns_opt && [...dns_opt],
      }),
    ),
    Sysctls: translateSysctls(service, place),
    ...translateCapabilities(service),
    Ulimits: unlessEmpty(ulimits),
    OomScoreAdj: service.oom_score_adj,
  });
}

function translateCommand({ entrypoint, command = [] }: ComposeService, place: Place): ContainerSpec {
  const isCleared = entrypoint?.every((word) => word === '') === true;
  if (!isCleared)
    return compact<ContainerSpec>({ Command: entrypoint && [...entrypoint], Args: unlessEmpty([...command]) });
  // In a service spec, an empty entrypoint selects the image's entrypoint.
  if (command.length === 0) {
    place.key('entrypoint').reject('unsupported', 'a service with an empty entrypoint needs a command; add one');
    return {};
  }
  place.key('entrypoint').note('The entrypoint is empty, so the command takes its place.');
  return { Command: [...command] };
}

function translateHealthcheck(check: NonNullable<ComposeService['healthcheck']>): Healthcheck {
  if (check.disable) return { Test: ['NONE'] };
  return compact<Healthcheck>({
    Test: check.test && [...check.test],
    Interval: nanoseconds(check.interval),
    Timeout: nanoseconds(check.timeout),
    StartPeriod: nanoseconds(check.start_period),
    StartInterval: nanoseconds(check.start_interval),
    Retries: check.retries,
  });
}

/** The model sorts the hosts, but their order decides which address a name gets, so this reads the files' list. */
function translateHosts(place: Place): string[] {
  return itemsOf(place.written).map((entry) => {
    const [host, address] = cut(textOf(entry) ?? '', '=');
    return `${address} ${host}`;
  });
}

function translateSysctls({ sysctls, domainname }: ComposeService, place: Place): ContainerSpec['Sysctls'] {
  if (domainname === undefined) return sysctls;
  place.key('domainname').note('This sets the sysctl kernel.domainname.');
  return { 'kernel.domainname': domainname, ...sysctls };
}

/** Normalizes capabilities as the docker CLI does: `ALL` absorbs the others, and adding wins over dropping. */
function translateCapabilities({ cap_add = [], cap_drop = [] }: ComposeService): ContainerSpec {
  const normalize = (names: readonly string[]) => {
    const upper = names.map((name) => name.trim().toUpperCase());
    if (upper.includes('ALL')) return new Set(['ALL']);
    return new Set(upper.map((name) => (name.startsWith('CAP_') ? name : `CAP_${name}`)));
  };
  const added = normalize(cap_add);
  return compact<ContainerSpec>({
    CapabilityAdd: unlessEmpty([...added].sort()),
    CapabilityDrop: unlessEmpty([...normalize(cap_drop).difference(added)].sort()),
  });
}

function translateSecurityOptions(written: readonly string[], options: ContainerOptions, list: Place): Privileges {
  let privileges: Privileges = {};
  for (const [index, option] of written.entries()) {
    privileges = { ...privileges, ...translateSecurityOption(option, privileges, options, list.key(index)) };
  }
  return privileges;
}

/** Returns the fields that one entry of `security_opt` changes in `privileges`. */
function translateSecurityOption(
  option: string,
  privileges: Privileges,
  options: ContainerOptions,
  place: Place,
): Privileges {
  const [name, value] = cut(option, option.includes('=') ? '=' : ':');
  const [labelName, labelValue] = cut(value ?? '', ':');
  const labelField = selinuxFields.get(labelName);
  const withLabel = (part: object) => ({ SELinuxContext: { ...privileges.SELinuxContext, ...part } });
  if (name === 'no-new-privileges' && /^(true|false|1|0)$/i.test(value ?? 'true'))
    return { NoNewPrivileges: !/^(false|0)$/i.test(value ?? '') };
  if (name === 'seccomp' && value !== undefined) return translateSeccomp(value, place);
  if (name === 'apparmor' && value === 'unconfined') return { AppArmor: { Mode: 'disabled' } };
  if (name === 'apparmor' && value === 'docker-default') return { AppArmor: { Mode: 'default' } };
  if (name === 'label' && value === 'disable') return withLabel({ Disable: true });
  if (name === 'label' && labelField && labelValue) return withLabel({ [labelField]: labelValue });
  if (name === 'apparmor' || name === 'systempaths')
    options.add('ruche.container.security-opt', `${name}=${value ?? ''}`, place);
  else if (name === 'label') place.reject('unsupported', 'a label must be disable, or set user, role, type or level');
  else if (name === 'writable-cgroups')
    place.reject('unsupported', 'services have no such option; write instead: privileged: true');
  else place.reject('invalid', `unknown security option ${quote(option)}`);
  return {};
}

function translateSeccomp(profile: string, place: Place): Privileges {
  if (profile === 'unconfined') return { Seccomp: { Mode: 'unconfined' } };
  if (profile === 'builtin') return { Seccomp: { Mode: 'default' } };
  requireTrustedTree(place.written, 'a file on this machine');
  const content = readContent(resolvePath(place.translation.directory, profile), MAX_SECCOMP_PROFILE_BYTES, place);
  if (content === undefined) return {};
  return {
    Seccomp: { Mode: 'custom', Profile: btoa(Array.from(content, (byte) => String.fromCharCode(byte)).join('')) },
  };
}
