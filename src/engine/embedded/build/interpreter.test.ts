import { expect, test } from 'vitest';
import { computeDigest } from '../../../images/digest.ts';
import type { RunConfig } from '../../../images/documents/image-config.ts';
import { hostPlatform } from '../../../images/index.ts';
import { type BuildBackend, interpret } from './interpreter.ts';
import { parseBuildOptions } from './options.ts';
import type { CopyStep, RunStep } from './steps.ts';

const digestOf = (value: unknown) => computeDigest(Buffer.from(JSON.stringify(value)));

/** Interprets a Dockerfile whose base images have the configuration `base`, and returns what it asked for. */
async function build(dockerfile: string, query = '', base: RunConfig = {}, output: string[] = []) {
  const seen = { images: [] as string[], runs: [] as RunStep[], copies: [] as CopyStep[], output };
  let lastKey = '';
  const backend: BuildBackend = {
    print: (line) => seen.output.push(line),
    async image(name) {
      seen.images.push(name);
      const config = {
        os: 'linux',
        architecture: name === 'foreign' ? 's390x' : hostPlatform().architecture,
        run: base,
        diffIds: [],
        history: [],
      };
      return { id: digestOf(config), config, isStored: true };
    },
    async cached(inputs, makeLayer) {
      lastKey = digestOf(inputs);
      return { created: '2020-01-01T00:00:00Z', diffId: await makeLayer?.() };
    },
    async prepare(_layers, step) {
      if (step.kind === 'run') seen.runs.push(step);
      else seen.copies.push(step);
      return { inputs: step, makeLayer: async () => undefined };
    },
  };
  const { config } = await interpret(
    dockerfile,
    { ...parseBuildOptions(new URLSearchParams(query)), secretIds: ['given'] },
    backend,
  );
  return { ...seen, config: config.run, lastKey };
}

test.each([
  ['FROM a AS a\nFROM a\nFROM scratch\nCOPY --from=0 x y\ncopy --chown=1 --from=b x y', '', ['a', 'b']],
  ['from \\\r\n# comment\r\n  --platform=$BUILDPLATFORM a\r\nRUN echo \\\nFROM b', '', ['a']],
  ['# escape=`\nFROM `\n a', '', ['a']],
  ['ARG V="1"\nARG I=a:$V\nFROM $I', 'buildargs={"V":"2","I":null}', ['a:2']],
  ['FROM a AS Tools\nFROM b\nCOPY --from=tools x y', '', ['b', 'a']],
  [
    'FROM a AS a\nFROM unused\nRUN --mount=type=ssh x\nFROM b\nRUN --mount=from=a,dst=/a --mount=type=cache,from=c,dst=/c x',
    '',
    ['b', 'a', 'c'],
  ],
  ['FROM a AS a\nFROM b AS b\nONBUILD COPY --from=a x y\nFROM b', '', ['b', 'a']],
  ['# syntax=docker.io/docker/dockerfile:1.7-labs\nFROM a\nRUN cat << EOF\nFROM b\nEOF', '', ['a']],
  ['FROM a AS One\nFROM b', 'target=ONE', ['a']],
  ['FROM a\nRUN echo "x <<y" $(( 1 <<z ))\nFROM b', '', ['b']],
  ['# escape=`\nFROM a\nRUN cat <<A <<B\nFROM x `\nA\nFROM y\nB\nFROM `\n b', '', ['b']],
])('finds the images of %j', async (dockerfile, query, names) => {
  expect((await build(dockerfile, query)).images).toEqual(names);
});

test.each([
  ['FROM a\nRUN true\n  && false', '', 'line 3: && false: unknown instruction: &&'],
  ['FROM $UNSET', '', 'the image name is empty'],
  ['FROM a\nRUN <<EOF', '', 'here-document is not terminated'],
  ['# syntax=example/frontend\nFROM a', '', 'a custom frontend is not supported'],
  ['FROM foreign\nRUN true', '', 'another architecture is not supported'],
  [`FROM a\n${'USER a\n'.repeat(2000)}`, '', 'more than 2000 steps'],
  ['FROM a AS a\nCOPY --from=b a b\nFROM a AS b', '', 'does not refer to an earlier stage'],
  ['FROM a\nADD https://example.com/a.git /', '', 'Git repository'],
  ['FROM a\nENV A=$\u007bB^}', '', 'unsupported modifier'],
  [`FROM a\nENV A=a\n${'ENV A=$A$A\n'.repeat(20)}`, '', 'too long'],
  ['FROM a', 'target=b', 'failed to reach build target b'],
  ['FROM a', 'platform=linux/s390x', '--platform'],
  ['FROM a', 't=UPPER', 'must be lowercase'],
  ['FROM a', 'labels={', 'labels is invalid'],
])('rejects %j with the options %j', async (dockerfile, query, message) => {
  await expect(build(dockerfile, query)).rejects.toThrow(message);
});

test.each([
  ['RUN --mount=type=ssh true', 'type=ssh is not supported.*build with Docker on the client'],
  ['RUN --mount=type=cache,bind-propagation=shared,target=/x true', 'the option bind-propagation'],
  ['RUN --mount=type=tmpfs,target=/x,size=big true', 'invalid value for size'],
  ['RUN --mount=type=secret,id=other,required true', 'the secret other is required'],
  ['RUN --network=host true', 'RUN --network=host .* is not supported'],
  ['RUN --device=gpu true', 'RUN --device is not supported'],
  ['ADD --keep-git-dir git@example.com:a.git /', 'Git repository is not supported'],
  ['ADD --checksum=md5:00 https://example.com/a /', 'invalid checksum'],
  ['COPY --chmod=u+q a b', 'invalid mode'],
  ['COPY --future a b', 'COPY --future is not supported'],
  ['RUN --mount=type=cache,target=/x/.. true', 'needs a valid target other than /'],
  ['RUN --security=insecure true', 'RUN --security is not supported'],
])('rejects %j with its line before the first step, also as a trigger of a base image', async (step, message) => {
  const output: string[] = [];
  await expect(build(`FROM a\nRUN <<EOF\ntrue\nEOF\n\n${step}`, '', {}, output)).rejects.toThrow(
    new RegExp(`line 6: .*${message}`),
  );
  await expect(build('FROM a', '', { OnBuild: ['RUN true', step] }, output)).rejects.toThrow(
    new RegExp(`line 1, ONBUILD trigger: .*${message}`),
  );
  expect(output).toEqual([]);
});

test.each([
  ['FROM a AS base\nARG A=1\nFROM base', '1'],
  ['FROM a AS base\nARG A=1\nFROM base\nARG A', '1'],
  ['FROM a AS base\nARG A=1\nFROM a\nCOPY --from=base x y', ''],
  ['FROM a AS base\nARG A=1\nFROM base AS other\nARG A=2\nFROM base\nCOPY --from=other x y', '1'],
  ['ARG A=1\nFROM a', ''],
  ['FROM a\nENV A=1\nARG A=2', '2'],
  ['FROM a\nENV A=1\nARG A=2\nENV A=1', '1'],
  ['FROM a AS base\nENV A=1\nARG A=2\nFROM base', '1'],
  ['FROM a AS last\nARG TARGETSTAGE A=$TARGETSTAGE', 'last'],
])('after %j, the variable A is %j', async (dockerfile, value) => {
  expect((await build(`${dockerfile}\nUSER $A`)).config.User).toBe(value);
});

test.each([
  ['#*.', '2.3*'],
  ['##*.', '3*'],
  ['%.*', 'v1.2'],
  ['%%.*', 'v1'],
  ['%\\*', 'v1.2.3'],
  ['#x', 'v1.2.3*'],
  ['/./\\$1', 'v1$12.3*'],
  ['//?./', 'v3*'],
])('the pattern %s turns v1.2.3* into %s', async (pattern, value) => {
  expect((await build(`FROM a\nARG A=v1.2.3*\nUSER \${A${pattern}}`)).config.User).toBe(value);
});

test('skips the steps of a stage that the target does not use', async () => {
  expect((await build('FROM a AS prebuilt\nCOPY missing /\nFROM a\nENV A=1')).copies).toEqual([]);
});

test.each([
  ['target=.', { kind: 'bind', target: '/app', isReadOnly: true, content: { path: '/' } }],
  ['src=../../etc,dst=x,rw,from=b', { isReadOnly: false, content: { from: 'b', path: '/etc' } }],
  ['type=tmpfs,target=/x,size=1k', { kind: 'tmpfs', sizeBytes: 1024 }],
  ['type=secret,id=given,required', { target: '/run/secrets/given', mode: 0o400 }],
  ['type=secret,target=.npmrc,uid=1', { id: '.npmrc', target: '/app/.npmrc', uid: 1 }],
  ['type=secret,id=a,env=A', { target: undefined, variable: 'A' }],
])('parses --mount=%s', async (options, mount) => {
  expect((await build(`FROM a\nWORKDIR /app\nRUN --mount=${options} true`)).runs).toMatchObject([{ mounts: [mount] }]);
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
    mounts: [{ target: '/app/.npm', isReadOnly: true, isExclusive: false, mode: 0o700 }],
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
