// test/e2e/services/deploy-directories.test.ts deploys the corrected services.
import { expect, test } from 'vitest';
import { advice, projectWith } from '../../../test/support/compose-advice.ts';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';

const problemsWith = (keys: string) => problemsIn(() => stackOf({ files: { 'compose.yaml': projectWith([keys]) } }));

test.each(advice)(
  'the error for $rejected has its line, and advice that is accepted',
  ({ rejected, hint, corrected }) => {
    expect(problemsWith(rejected)).toMatchObject([
      { file: 'compose.yaml', line: 4, message: expect.stringContaining(hint) },
    ]);
    expect(problemsWith(corrected)).toEqual([]);
  },
);
