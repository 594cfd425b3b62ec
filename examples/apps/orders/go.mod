module orders

go 1.22

require sidelog v0.0.0

replace sidelog => ../../clients/go
