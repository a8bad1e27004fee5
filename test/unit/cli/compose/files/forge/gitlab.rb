external_url 'http://my.domain.com/'
