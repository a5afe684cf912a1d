import type { EngineKind } from '../../support/engines.ts';
import type { Mismatch } from './compare.ts';
import { isDocument } from './scenario.ts';
import { unusableSpecNotes } from './service-actions.ts';
import { describeStep, type Outcome, type Step } from './steps.ts';

/**
 * An accepted kind of difference from Docker. docs/reference/swarm-differences.md gives the reason for each one. Keep a
 * class as narrow as possible, because every defect that it matches goes unnoticed.
 */
export interface DifferenceClass {
  readonly name: string;
  /** Limits the class to one engine. */
  readonly engine?: EngineKind;
  /** The requests that can differ, as `describeStep` prints them. */
  readonly request: RegExp;
  readonly matches: Matcher;
}

type Matcher = (mismatch: Mismatch, step: Step) => boolean;

const messageOf = ({ body }: Outcome): string => (isDocument(body) ? String(body.message ?? '') : '');

const anyOf =
  (...matchers: readonly Matcher[]): Matcher =>
  (mismatch, step) =>
    matchers.some((matches) => matches(mismatch, step));

/** Matches a field. The expressions are tested against the JSON text of each value, or against `absent`. */
const field =
  (path: RegExp, docker: RegExp, ruche: RegExp): Matcher =>
  (mismatch) =>
    path.test(mismatch.path) &&
    docker.test(JSON.stringify(mismatch.docker) ?? 'absent') &&
    ruche.test(JSON.stringify(mismatch.ruche) ?? 'absent');

/** Matches different statuses. The expressions are tested against the status and the message, such as `404 not found`. */
const status =
  (docker: RegExp, ruche: RegExp): Matcher =>
  (mismatch) => {
    const summary = (outcome: unknown) => `${(outcome as Outcome).status} ${messageOf(outcome as Outcome)}`;
    return mismatch.path === 'status' && docker.test(summary(mismatch.docker)) && ruche.test(summary(mismatch.ruche));
  };

const message = (docker: RegExp, ruche: RegExp): Matcher => field(/^\.message$/, docker, ruche);

const withNote =
  (notes: readonly string[], matches: Matcher): Matcher =>
  (mismatch, step) =>
    notes.includes(step.note ?? '') && matches(mismatch, step);

const ANY = /(?:)/;
const EMPTY = /^(null|absent|\[\]|\{\}|0)$/;
const TASK_CONTAINER_READ = /^GET \/containers\/\{task-container [^/]+\/json/;
const CONTAINER_READ = /^GET \/containers\/([^/]+\/)?json/;
const CONTAINER_OR_NETWORK_READ = /^GET \/(networks|containers\/([^/]+\/)?json)/;

export const classes: readonly DifferenceClass[] = [
  {
    name: 'unusable-spec',
    request: /^POST \/(services|networks)\/create/,
    matches: withNote([...unusableSpecNotes, 'overlapping subnets'], status(/^201/, /^400/)),
  },
  {
    name: 'error-detail',
    request: ANY,
    matches: ({ path, docker, ruche }) =>
      /^\.message$|\.Status\.Err$/.test(path) &&
      typeof docker === 'string' &&
      docker !== '' &&
      // The CLI appends a line to some errors.
      String(ruche).startsWith(docker.replace(/\nexit status 1$/, '')),
  },
  {
    name: 'empty-value',
    request: CONTAINER_OR_NETWORK_READ,
    matches: anyOf(
      field(/\.Containers$|^\.HostConfig\.\w+$/, EMPTY, EMPTY),
      field(/^\.HostConfig\.Isolation$/, /^"default"$/, /^""$/),
      field(/^\.HostConfig\.RestartPolicy\.Name$/, /^""$/, /^"no"$/),
    ),
  },
  {
    name: 'libnetwork-internals',
    request: CONTAINER_OR_NETWORK_READ,
    matches: anyOf(
      field(/\.(EndpointID|SandboxID)$/, /^"<id64>"$/, /^""$/),
      field(/\.Peers\.\d+\.Name$/, /^"<id12>"$/, ANY),
    ),
  },
  {
    name: 'network-name-filter',
    request: /^GET \/networks\?.*"name":/,
    matches: ({ docker, ruche }, step) => {
      const patterns = /"name":\["([^"]+)"\]/.exec(describeStep(step))?.[1];
      return (
        docker === undefined &&
        isDocument(ruche) &&
        patterns !== undefined &&
        patterns !== ruche.Name &&
        new RegExp(patterns).test(String(ruche.Name))
      );
    },
  },
  {
    name: 'network-scope',
    request: /^GET \/networks\/\{.*scope=local/,
    matches: status(/^200/, /^404/),
  },
  {
    name: 'filter-syntax',
    request: /^GET \/containers\/json/,
    matches: anyOf(
      status(/^400 Invalid filter 'is-task=\[[01]\]'/, /^200/),
      status(/^500 no such container <short id/, /^200/),
      status(/^200/, /^400 Invalid filter 'is-task=\[true false\]'/),
    ),
  },
  {
    name: 'secret-mounts',
    request: CONTAINER_READ,
    matches: field(/\.Mounts$/, EMPTY, /^\[\{"Type":"bind","Source":"[^"]*-secrets\/[^{]*\}\]$/),
  },
  {
    name: 'resolver-mount',
    engine: 'docker',
    request: CONTAINER_READ,
    matches: anyOf(
      field(
        /\.Mounts$/,
        EMPTY,
        /^\[\{"Type":"bind","Source":"[^"]*\/resolvers\/[^"]*","Destination":"\/etc\/resolv\.conf"[^{]*\}\]$/,
      ),
      field(/^\.HostConfig\.Binds$/, EMPTY, /^\["[^"]*\/resolvers\/[^"]*:\/etc\/resolv\.conf:r[ow],Z"\]$/),
    ),
  },
  {
    name: 'log-signature',
    request: CONTAINER_READ,
    matches: field(/\.Labels\.ruche\.log-signature$/, /^absent$/, /^"[^"]+:[^"]*"$/),
  },
  {
    name: 'pids-limit',
    request: TASK_CONTAINER_READ,
    matches: field(/^\.HostConfig\.PidsLimit$/, EMPTY, /^\d{4,}$/),
  },
  {
    name: 'user-namespace-warning',
    request: /^POST \/services\/.*\/update/,
    matches: field(/^\.Warnings$/, EMPTY, /^\["[^"]*tasks (now|no longer) run in user namespaces([^"\\]|\\.)*"\]$/),
  },
  {
    name: 'mac-address',
    engine: 'docker',
    request: TASK_CONTAINER_READ,
    matches: field(/^\.Config\.MacAddress$/, EMPTY, /^"<mac>"$/),
  },
  {
    name: 'dns-settings',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/^\.HostConfig\.Dns$/, EMPTY, /^\["<ip>"\]$/),
      field(/^\.HostConfig\.DnsOptions$/, EMPTY, /^\["ndots:0"\]$/),
    ),
  },
  {
    name: 'network-mode',
    engine: 'docker',
    request: CONTAINER_READ,
    matches: field(/\.HostConfig\.NetworkMode$/, /^"(default|<(short )?id of .*>)"$/, /^"d\d+-network\d+x"$/),
  },
  {
    name: 'endpoint-addresses',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/\.Networks\.d\d+-network\d+x\.Gateway$/, /^""$/, /^"(<ip>|100\.[\d.]+)"$/),
      field(/\.Networks\.d\d+-network\d+x\.IPAMConfig$/, /^\{"IPv4Address":"[^"]+"\}$/, /^(null|\{\})$/),
      field(/\.Networks\.bridge\.IPAMConfig$/, /^null$/, /^\{"IPv4Address":"<ip>"\}$/),
      field(/\.(NetworkSettings|bridge)\.Gateway$/, /^"<ip>"$/, /^""$/),
      field(/\.(NetworkSettings|bridge)\.IPPrefixLen$/, /^16$/, /^(20|32)$/),
    ),
  },
  {
    name: 'port-conflict',
    engine: 'embedded',
    request: /^\w+ \/containers\//,
    matches: anyOf(
      status(/^500 .*(port is already allocated|address already in use)/, /^409 .*port is already in use/),
      field(/^\.State\.Error$/, /port is already allocated|address already in use/, /port is already in use/),
    ),
  },
  {
    name: 'embedded-runtime',
    engine: 'embedded',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/^\.(HostnamePath|HostsPath|LogPath|ResolvConfPath)$/, /^""$/, /^"<path>"$/),
      field(/\.Networks\.(none|host)\.NetworkID$/, /^""$/, /^"<id64>"$/),
      field(/\.Networks\.(bridge|d\d+-network\d+x)\.NetworkID$/, /^""$/, /^"<id/),
      field(/-network\d+x\.Aliases$/, /^(null|\["\w+"\])$/, /^\["<short id of [^"]+"(,"\w+")*\]$/),
      field(/^\.State\.FinishedAt$/, /^"<time>"$/, /^"0001-/),
      field(/\.SandboxKey$/, /^"<path>"$/, /^""$/),
      ({ path, docker, ruche }) =>
        path === '.HostConfig.MaskedPaths' &&
        (docker as string[]).every((masked) => (ruche as string[]).includes(masked)),
    ),
  },
  {
    name: 'embedded-exposed-ports',
    engine: 'embedded',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/^\.NetworkSettings\.Ports\.\d+\/(tcp|udp)$/, /^absent$/, /^null$/),
      field(/\]\.Ports$/, /^\[\]$/, /^(?!.*PublicPort)/),
    ),
  },
  {
    name: 'embedded-error-wording',
    engine: 'embedded',
    request: /^\w+ \/containers\//,
    matches: anyOf(
      message(/^"You cannot remove a running container/, /container is running: stop the container/),
      message(/^"Invalid signal: /, /^"invalid signal: /),
      message(/^"invalid environment variable: /, /^"invalid environment variable: /),
      message(/repository name must be lowercase/, /repository name \(.*\) must be lowercase/),
      message(/Conflict\. The container name/, /^"Conflict\. The container name/),
      message(/^"Renaming a container with the same name/, /is already named/),
      message(/^"Unrecognised filter value for health/, /^"Invalid filter 'health=/),
      message(/^"Cannot kill container: .* is not running/, /is not running/),
      message(/^"Cannot kill container: .* No such container/, /^"No such container/),
      message(/is already paused/, /is already paused/),
      message(/^"cannot start a paused container/, /is paused: unpause it first/),
      message(/^"strconv\.ParseInt/, /^"could not parse since timestamp/),
    ),
  },
  {
    name: 'client-error-status',
    request: /^\w+ \/containers\/|^POST \/networks\/.*\/connect/,
    matches: anyOf(
      status(/^500 .* not manually attachable$/, /^403 .* not manually attachable$/),
      status(/^500 (strconv\.Atoi|error while looking up for expose)/, /^400 Invalid filter/),
      status(/^500 no such container/, /^404 No such container/),
      status(/^500 Container .* is not paused/, /^409 Container .* is not paused/),
      status(/^500 .*Could not attach to network .* NotFound/, /^404 .*network .* not found$/),
    ),
  },
  {
    name: 'missing-network-wording',
    request: /^\w+ \/(containers|networks)\/|^docker run/,
    matches: field(/^\.(message|State\.Error)$/, /Could not attach to network .* NotFound/, /network .* not found/),
  },
  {
    name: 'error-order',
    request: /^POST \/services\/.*\/update|^GET \/containers\/.*\/logs|^POST \/containers\/.*\/kill/,
    matches: anyOf(
      status(/^500 network .* not found$/, /^404 service .* not found$/),
      status(/^404 service .* not found$/, /^400 .*InvalidArgument/),
      status(/^400 Invalid signal/, /^404 No such container/),
      status(/^404 No such container/, /^500 could not parse since/),
    ),
  },
  {
    name: 'early-attach-check',
    request: /^POST \/(containers\/create|networks\/.*\/connect)|^docker run/,
    matches: status(/^20[01]/, /^403 .* not manually attachable$/),
  },
  {
    name: 'failed-run',
    request: /^GET \/containers\/json/,
    matches: field(/^\.\[\/d\d+-finished\d+x created\]$/, /"NetworkMode":"[^"]*-network\d+x>?"/, /^absent$/),
  },
  {
    name: 'network-id-prefix',
    request: /^POST \/(containers\/.*start|networks\/.*\/connect)|^docker run/,
    matches: status(/^(500|125) .*Could not attach to network <short id of .* NotFound/, /^(20[04]|0|3) /),
  },
  {
    name: 'dangling-filter',
    request: /^GET \/networks\?.*"dangling":/,
    matches: ({ path, docker, ruche }, step) =>
      path.endsWith(']') && (describeStep(step).includes('"dangling":["false"]') ? docker : ruche) === undefined,
  },
  {
    name: 'endpoint-mode',
    request: /^GET \/services/,
    matches: field(/\.Endpoint\.Spec\.Mode$/, /^(absent|"vip")$/, /^(absent|"vip")$/),
  },
  {
    name: 'combined-filters',
    request:
      /^GET \/(secrets|configs)\?(?=.*"id":)(?=.*"names?":)|^GET \/(secrets|configs)\?(?=.*"name":)(?=.*"names":)/,
    matches: field(/\]$/, ANY, /^absent$/),
  },
  {
    name: 'idle-network',
    request: /^GET \/networks/,
    matches: field(/\.Peers$|\.Containers\.lb-[\w-]+$/, ANY, /^absent$/),
  },
  {
    name: 'exposed-ports',
    engine: 'docker',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/^\.NetworkSettings\.Ports\.\d+\/(tcp|udp)$/, /^null$/, /^absent$/),
      field(/\]\.Ports$/, /^(?!.*PublicPort)/, /^\[\]$/),
    ),
  },
  {
    name: 'repeated-connect',
    engine: 'docker',
    request: CONTAINER_READ,
    matches: anyOf(
      field(/-network\d+x\.Aliases$/, /^\["second"\]$/, /^\["<short id of [^"]+","alias"\]$/),
      field(/-network\d+x\.NetworkID$/, /^""$/, /^"<id of /),
    ),
  },
  {
    name: 'early-alias',
    engine: 'docker',
    request: CONTAINER_READ,
    matches: field(/-network\d+x\.Aliases$/, /^null$/, /^\["<short id of [^"]+"\]$/),
  },
  {
    name: 'embedded-repeated-connect',
    engine: 'embedded',
    request: CONTAINER_READ,
    matches: field(/-network\d+x\.Aliases$/, /^\["<short id of [^"]+"\]$/, /^\["<short id of [^"]+","second"\]$/),
  },
  {
    name: 'disconnect',
    request: /^POST \/networks\/.*\/disconnect|^docker network disconnect/,
    matches: anyOf(
      message(/network <(short )?id of /, /(is not connected to (the )?network d\d|network d\S+ not found)/),
      status(/^404 network .* not found$/, /^500 container .* is not connected to network/),
      status(/^(500|1) .*is not connected to the network <(short )?id of /, /^(200|0) /),
    ),
  },
];
