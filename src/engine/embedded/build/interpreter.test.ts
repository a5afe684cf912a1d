import { expect, test } from 'vitest';
import { computeDigest } from '../../../images/digest.ts';
import type { RunConfig } from '../../../images/documents/image-config.ts';
import { type BuildBackend, interpret } from './interpreter.ts';
import { parseBuildOptions } from './options.ts';
import type { CopyStep, RunStep } from './steps.ts';

const digestOf = (value: unknown) => computeDigest(Buffer.from(JSON.stringify(value)));

/** Interprets a Dockerfile whose base images have the configuration `base`, and returns what it asked for. */
async function build(dockerfile: string, query = '', base: RunConfig = {}) {
  const seen = { images: [] as string[], runs: [] as RunStep[], copies: [] as CopyStep[], output: [] as string[] };
  let lastKey = '';
  const backend: BuildBackend = {
    print: (line) => seen.output.push(line),
    async image(name) {
      seen.images.push(name);
      const config = { os: 'linux', architecture: 'amd64', run: base, diffIds: [], history: [] };
      return { id: digestOf(config), config, isStored: true };
    },
    async cached(inputs, makeLayer) {
      lastKey = digestOf(inputs);
      return { created: '2020-01-01T00:00:00Z', diffId: await makeLayer?.() };
    },
    run: async (_layers, step) => void seen.runs.push(step),
    async prepareCopy(_layers, step) {
      seen.copies.push(step);
      return { checksum: digestOf(step), makeLayer: async () => undefined };
    },
  };
  const { config } = await interpret(dockerfile, parseBuildOptions(new URLSearchParams(query)), backend);
  return { ...seen, config: config.run, lastKey };
}

test.each([
  ['FROM a AS a\nFROM a\nFROM scratch\nCOPY --from=0 x y\ncopy --chown=1 --from=b x y', '', ['a', 'b']],
  ['from \\\r\n# comment\r\n  --platform=$BUILDPLATFORM a\r\nRUN echo \\\nFROM b', '', ['a']],
  ['# escape=`\nFROM `\n a', '', ['a']],
  ['ARG V="1"\nARG I=a:$V\nFROM $I', 'buildargs={"V":"2","I":null}', ['a:2']],
  ['FROM a AS Tools\nFROM b\nCOPY --from=tools x y', '', ['a', 'b']],
  ['FROM a AS One\nFROM b', 'target=ONE', ['a']],
  ['FROM a\nRUN echo "x <<y" $(( 1 <<z ))\nFROM b', '', ['a', 'b']],
  ['# escape=`\nFROM a\nRUN cat <<A <<B\nFROM x `\nA\nFROM y\nB\nFROM `\n b', '', ['a', 'b']],
])('finds the images of %j', async (dockerfile, query, names) => {
  expect((await build(dockerfile, query)).images).toEqual(names);
});

test.each([
  ['FROM a\nRUN true\n  && false', '', 'Unknown instruction: "&&" in the line "&& false"'],
  ['FROM $UNSET', '', 'the image name is empty'],
  ['FROM a\nRUN <<EOF', '', 'here-document is not terminated'],
  ['FROM a\nRUN --network=host true', '', 'RUN --network is not supported'],
  ['FROM a\nCOPY --link a b', '', 'COPY --link is not supported'],
  ['FROM a\nCOPY --from=b a b\nFROM a AS b', '', 'does not refer to an earlier stage'],
  ['FROM a\nADD https://example.com/a.git /', '', 'Git repository'],
  ['FROM a\nENV A=$\u007bB#c}', '', 'unsupported modifier'],
  [`FROM a\nENV A=a\n${'ENV A=$A$A\n'.repeat(20)}`, '', 'too long'],
  ['FROM a', 'target=b', 'failed to reach build target b'],
  ['FROM a', 'platform=linux/s390x', '--platform'],
  ['FROM a', 't=UPPER', 'must be lowercase'],
  ['FROM a', 'labels={', 'labels is invalid'],
])('rejects %j with the options %j', async (dockerfile, query, message) => {
  await expect(build(dockerfile, query)).rejects.toThrow(message);
});

test.each([
  ['RUN --mount=target=/x true', 'type=bind is not supported'],
  ['run \\\n --mount=type=secret,id=x true', 'type=secret is not supported'],
  ['RUN --mount=type=cache,type=bind,target=/x true', 'type=bind is not supported'],
  ['RUN --mount=type=cache,source=../..,target=/x true', 'the option source'],
  ['RUN --mount=type=cache,target=/x/.. true', 'needs a valid target other than /'],
  ['RUN --security=insecure true', 'RUN --security is not supported'],
])('rejects %j in a Dockerfile and as a trigger of a base image', async (step, message) => {
  await expect(build(`FROM a\n${step}`)).rejects.toThrow(message);
  await expect(build('FROM a', '', { OnBuild: [step] })).rejects.toThrow(message);
});

test.each(['ENV A=1\nRUN true', 'FROM b', ''])('rejects the trigger %j', async (trigger) => {
  await expect(build('FROM a', '', { OnBuild: [trigger] })).rejects.toThrow('ONBUILD trigger');
});

test('stores a trigger with its here-document, and runs it later', async () => {
  const { runs, config } = await build('FROM a AS a\nONBUILD RUN cat <<EOF\n# text\nEOF\nFROM a');
  expect(runs.map(({ command }) => command)).toEqual([['/bin/sh', '-c', 'cat <<EOF\n# text\nEOF']]);
  expect(config.OnBuild).toBeUndefined();
});

test('resolves a cache mount against the working directory', async () => {
  const { runs } = await build('FROM a\nWORKDIR /app\nARG D=.npm\nRUN --mount=type=cache,dst=$D,ro,mode=0700 npm ci');
  expect(runs[0]).toMatchObject({
    command: ['/bin/sh', '-c', 'npm ci'],
    mounts: [{ id: '/app/.npm', target: '/app/.npm', isReadOnly: true, isExclusive: false, mode: 0o700 }],
  });
});

test('keys a step on its base image and its arguments, but not on a proxy', async () => {
  const keyOf = async (args: object, base?: RunConfig) =>
    (await build('FROM a\nARG A\nRUN true', `buildargs=${JSON.stringify(args)}`, base)).lastKey;
  const original = await keyOf({});
  expect(await keyOf({ HTTP_PROXY: 'p', UNUSED: '1' })).toBe(original);
  expect(await keyOf({ A: '1' })).not.toBe(original);
  expect(await keyOf({}, { User: 'nobody' })).not.toBe(original);
});

test('warns about an argument that no instruction declares', async () => {
  const { output } = await build('FROM a\nARG A', 'buildargs={"A":"1","B":"2","no_proxy":"3"}');
  expect(output.at(-1)).toBe('[Warning] One or more build-args [B] were not consumed');
});
