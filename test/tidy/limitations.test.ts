// Generates the list of what gets status 501 in docs/reference/limitations.md from the code that rejects it.
import { globSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { UNSUPPORTED as buildParameters } from '../../src/engine/embedded/build/options.ts';
import { cliFlags, rejectUnsupported } from '../../src/engine/embedded/spec/unsupported.ts';
import { COMMAND, hostConfigSchema } from '../../src/model/index.ts';
import { unsupportedFeatures } from '../../src/model/spec/unsupported.ts';

const DOCUMENT = 'docs/reference/limitations.md';
const START = '<!-- Generated from src. To update it, run: npm run unit -- test/tidy/limitations.test.ts --update -->';
const END = '<!-- End of the generated part. -->';

/** Reads a source file, and spells out the commands that it mentions. */
function readSource(path: string): string {
  return readFileSync(path, 'utf8').replaceAll(
    /\$\{COMMAND\.(\w+)\}/g,
    (_, key) => COMMAND[key as keyof typeof COMMAND],
  );
}

const sources = globSync('src/**/*.ts')
  .filter((path) => !path.endsWith('.test.ts'))
  .sort()
  .map((path) => ({ path, text: readSource(path) }));

/** The errors whose parameter names a feature. The list has an entry for each place that throws one with a literal. */
const featureErrors = [
  'not-implemented',
  'embedded-engine-unsupported',
  'container-field-unsupported',
  'build-unsupported',
];

/** The places that pass a variable instead, with the entries for the values that it can have. */
const computedFeatures: Readonly<Record<string, () => string[]>> = {
  'src/control/services/writes/service.ts': () =>
    unsupportedFeatures.map(({ option, path }) => `${option} (\`${path}\`)`),
  'src/api/docker/engine/backend.ts': () =>
    find('src/api/docker/engine/backend.ts', /\bunsupported\(['`]([^'`]+)['`]\)/g),
  'src/engine/embedded/build/options.ts': () => Object.values(buildParameters),
  'src/engine/embedded/spec/unsupported.ts': containerOptions,
  // Every daemon has an engine, so users never get this error.
  'src/api/engine-routes.ts': () => [],
};

/** The other errors with status 501. `undefined` marks one that does not depend on the request. */
const otherErrors: Readonly<Record<string, string | undefined>> = {
  'service-rename': 'renaming a service, as in Swarm',
  'service-mode-change': 'changing the mode of a service, as in Swarm',
  'task-runtime': 'a task runtime other than containers',
  'buildkit-unsupported': 'BuildKit and buildx, on the embedded engine',
  'container-logs-unreadable': 'reading the logs of a container with --log-driver none, as in Docker',
  'container-host-gateway': '--add-host NAME:host-gateway for a container without a network, on the embedded engine',
  'local-networks-unsupported': 'networks other than host and none, on an embedded engine without nft',
  'engine-selinux-disabled': 'SELinux labels, unless the node has a Docker Engine with SELinux enabled',
  'engine-field-too-old': "an option that is newer than the node's Docker Engine",
  'engine-limit-unsupported': "a resource limit that the node's Docker Engine cannot apply",
  'engine-volume-prune-anonymous': 'docker volume prune without --all, on a Docker Engine older than 23.0',
  'engine-too-old': undefined,
  'engine-too-new': undefined,
  'engine-network-namespace': undefined,
  'engine-returned-not-implemented': undefined,
  'method-unknown': undefined,
};

function find(path: string, pattern: RegExp): string[] {
  return [...readSource(path).matchAll(pattern)].map((match) => match[1] ?? '');
}

/** Finds the rejected `HostConfig` fields by trying each one. */
function containerOptions(): string[] {
  const isRejected = (field: string, value: unknown) => {
    try {
      rejectUnsupported({ Image: 'image', HostConfig: { [field]: value } });
      return false;
    } catch {
      return true;
    }
  };
  const { properties } = hostConfigSchema as unknown as { readonly properties: object }; // A struct is an object schema.
  const rejected = Object.keys(properties).filter((field) => isRejected(field, 'other'));
  const fields = [
    ...rejected.map((field) => `HostConfig.${field}`),
    ...Object.keys(cliFlags).filter((field) => field.startsWith('NetworkingConfig.')),
    'HostConfig.LogConfig.Type',
  ];
  return fields.map((field) => {
    const name = field.replace('HostConfig.', '');
    const accepted = ['private', 'shareable', 'host', 'none', 'runc', 'default', 'process'].filter(
      (value) => rejected.includes(name) && !isRejected(name, value),
    );
    const exception = accepted.length > 0 ? `, except with ${accepted.join(' or ')}` : '';
    const detail =
      name === 'LogConfig.Type' ? ' with a [driver that is not built in](task-options.md#log-drivers)' : exception;
    return cliFlags[field] === undefined ? `\`${field}\`${detail}` : `${cliFlags[field]} (\`${field}\`)${detail}`;
  });
}

/** Returns the features that are rejected with this error code. A template's variable parts become placeholders. */
function featuresOf(code: string): string[] {
  const call = new RegExp(`Error\\('${code}', \\{\\s*(?:what|field)(?:: (?:'([^']+)'|\`([^\`]+)\`))?`, 'g');
  return sources.flatMap(({ path, text }) =>
    [...text.matchAll(call)].flatMap(([, literal, template]) => {
      const feature = literal ?? template?.replace(/\$\{[^}]+\}/g, '…');
      if (feature !== undefined) return expandPlaceholder(feature);
      const computed = computedFeatures[path];
      if (computed === undefined) throw new Error(`${path} throws ${code} with a variable: add it to computedFeatures`);
      return computed();
    }),
  );
}

/** Says which values a placeholder stands for. An empty list drops an entry that is a duplicate or cannot occur. */
function expandPlaceholder(feature: string): string | string[] {
  const explanations: Readonly<Record<string, string | string[]>> = {
    'a mount of type …': 'a task mount of a type other than bind, volume and tmpfs',
    'the option … of … networks': 'an unknown driver option of a macvlan or ipvlan network',
    'the option … of bridge networks': 'a driver option of a bridge network other than the MTU',
    'creating a local network with …':
      'creating a local network with a driver other than bridge, or with --config-from, --ipv4=false, --ipam-opt or an --opt other than the MTU',
    '--mount type=…': '--mount with a type other than bind, volume and tmpfs',
    'the IPv6 host address … in --publish': 'an IPv6 host address in --publish',
    '--platform …': "--platform other than the node's",
    '… --…': 'an unknown flag of an instruction',
    'RUN --mount=type=…': 'RUN --mount=type=ssh',
    'the option … of a … mount': [],
    'managing local networks (docker network)': [],
    'ContainerSpec.Privileges.CredentialSpec': [],
    'min-free-space': 'docker builder prune --min-free-space',
  };
  return explanations[feature] ?? feature;
}

function section(title: string, features: readonly string[]): string {
  const asCode = (text: string) =>
    text.replace(
      /(?<=^|[ (])(?:docker [a-z]+(?: prune| URL)?(?: --[a-z-]+)?|(?:RUN |COPY |ADD )?--[a-z][a-z0-9=-]*(?: (?:type=\w+|volume-subpath|driver-opt|systempaths|none|\w+:[\w-]+))?)/g,
      '`$&`',
    );
  const items = [...new Set(features)].map(
    (feature) => `- ${asCode(feature).replace(/^[a-z]/, (first) => first.toUpperCase())}`,
  );
  return `### ${title}\n\n${items.sort().join('\n')}`;
}

test('every error with status 501 is covered by the list', () => {
  const definition = /'([a-z-]+)': \{\s*kind: 'notImplemented'/g;
  const codes = sources.flatMap(({ text }) => [...text.matchAll(definition)].map(([, code]) => code));
  expect(codes.sort()).toEqual([...featureErrors, ...Object.keys(otherErrors)].sort());
});

test(`${DOCUMENT} lists everything that gets status 501`, async () => {
  const generated = [
    section('On every engine', featuresOf('not-implemented')),
    section('Commands on the embedded engine', featuresOf('embedded-engine-unsupported')),
    section('Container options on the embedded engine', featuresOf('container-field-unsupported')),
    section('Builds on the embedded engine', featuresOf('build-unsupported')),
    section(
      'Other requests',
      Object.values(otherErrors).flatMap((text) => text ?? []),
    ),
  ];
  const text = readFileSync(DOCUMENT, 'utf8');
  const [before, after] = [text.slice(0, text.indexOf(START)), text.slice(text.indexOf(END))];
  await expect(`${before}${[START, ...generated].join('\n\n')}\n\n${after}`).toMatchFileSnapshot(resolve(DOCUMENT));
});
