module edge-hub

go 1.27

require sidelog v0.0.0

replace sidelog => ../../clients/go
