// biome-ignore-all lint/suspicious/noTemplateCurlyInString: Dockerfiles use this syntax.
import { expect, test } from 'vitest';
import { replaceImages } from './base-images.ts';

const replace = (text: string) => replaceImages(text, { SUPPLIED: 'base' }, new Map([['base:latest', 'NEW']]));

test.each([
  ['FROM base\r\nRUN base', 'FROM NEW\r\nRUN base'],
  ['from --platform=linux/arm64 docker.io/library/base:latest as x', 'from --platform=linux/arm64 NEW as x'],
  ['FROM base AS base\nFROM base', 'FROM NEW AS base\nFROM base'],
  ['ARG SUPPLIED=other\nFROM $SUPPLIED', 'ARG SUPPLIED=other\nFROM NEW'],
  ['ARG NAME="base"\nFROM ${NAME}:${TAG:-latest}', 'ARG NAME="base"\nFROM NEW'],
  [
    'COPY --from=base /a /a\nRUN --mount=from=base,target=/a ls',
    'COPY --from=NEW /a /a\nRUN --mount=from=NEW,target=/a ls',
  ],
])('refers to the result of an earlier build in %j', (dockerfile, expected) => {
  expect(replace(dockerfile)).toBe(expected);
});

test.each(['FROM base:2', 'RUN python <<END\nfrom base import x\nEND'])('keeps %j', (dockerfile) => {
  expect(replace(dockerfile)).toBe(dockerfile);
});
