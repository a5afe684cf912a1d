/** The tag of tests that `npm test` has no time for: the longest walks on real daemons. */
export const LONG = {
  name: 'long',
  description:
    'Tests tagged "long" are left out of `npm test`, which has 15 minutes on two cores: `npm run test:all` plays them.',
} as const;
