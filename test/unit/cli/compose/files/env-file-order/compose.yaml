services:
  {
    a:
      {
        image: 'busybox:${TAG}',
        environment: { FROM: '${FROM}', SHELL_WINS: '${SHELL_WINS}', BUILT: '${BUILT}' },
      },
  }
