services: { api: { environment: { STAGE: '${STAGE}' } } }
