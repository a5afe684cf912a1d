import { expect, test } from 'vitest';
import { resolveImages } from './dockerfile.ts';
import { parseBuildOptions } from './options.ts';

const resolve = async (dockerfile: string, query: string) =>
  resolveImages(dockerfile, parseBuildOptions(new URLSearchParams(query)), async ({ name }) => `<${name}>`);

test.each([
  ['FROM a AS a\nFROM a\nFROM scratch\nCOPY --from=0 x y\ncopy --chown=1 --from=b x y', '', ['a', 'b']],
  ['from \\\r\n# comment\r\n  --platform=$BUILDPLATFORM a\r\nRUN echo \\\nFROM b', '', ['a']],
  ['# escape=`\nFROM `\n a', '', ['a']],
  ['ARG V="1"\nARG I=a:$V\nFROM $I', 'buildargs={"V":"2","I":null}', ['a:2']],
  ['FROM a AS Tools\nFROM b\nCOPY --from=tools x y', '', ['a', 'b']],
  ['FROM a AS one\nFROM b', 'target=one', ['a']],
])('finds the images of %j', async (dockerfile, query, names) => {
  expect((await resolve(dockerfile, query)).match(/(?<=<).*(?=>)/g)).toEqual(names);
});

test.each([
  ['FROM a\nRUN true\n  && false', '', 'Unknown instruction: "&&" in the line "&& false"'],
  ['FROM $UNSET', '', 'the image name is empty'],
  ['FROM a\nONBUILD RUN --mount=target=/x true', '', 'RUN --mount'],
  ['FROM a\nRUN <<EOF', '', 'here-document'],
  ['FROM a\nRUN cat <<"EOF" > /x\ntext\nEOF', '', 'here-document'],
  ['FROM a', 'cachefrom=["b"]', '--cache-from'],
  ['FROM a', 'platform=linux/s390x', '--platform'],
  ['FROM a', 't=UPPER', 'must be lowercase'],
  ['FROM a', 'labels={', 'labels is invalid'],
])('rejects %j with the options %j', async (dockerfile, query, message) => {
  await expect(resolve(dockerfile, query)).rejects.toThrow(message);
});

test('ignores the case of stage names', async () => {
  expect(await resolve('FROM a AS One\nFROM ONE AS Two\nFROM b', 'target=TWO')).toBe(
    'FROM <a> AS one\nFROM one AS two',
  );
  expect(parseBuildOptions(new URLSearchParams('target=TWO')).flags).toEqual(['--target=two']);
});

test('looks for the escape directive without backtracking', async () => {
  expect(await resolve(`${'# a=b=c=d\n'.repeat(100)}FROM a`, '')).toContain('<a>');
});
