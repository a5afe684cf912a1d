/** The tag of tests that `npm test` has no time for: long walks on real daemons, whose single steps other tests make too. */
export const LONG = {
  name: 'long',
  description:
    'Tests tagged "long" are left out of `npm test`, which has 15 minutes on two cores: `npm run test:all` plays them.',
} as const;
