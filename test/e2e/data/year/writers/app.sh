trap 'exit 0' TERM
while append; do sleep 0.2; done
exit 1
