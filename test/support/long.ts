/** The tag of tests that `npm test` has no time for: the longest walks on real daemons. */
export const LONG = {
  name: 'long',
  description:
    'Tests tagged "long" are left out of `npm test`, which has 15 minutes on two cores: `npm run test:all` plays them.',
} as const;

/** Set by `npm run test:all`: what `npm test` plays in small is played at its whole size. */
export const FULL_SIZE = 'RUCHE_FULL_SIZE';
export const isFullSize = process.env[FULL_SIZE] === '1';
